"""What drbdadm does beside reading its files: the stand-in's daemon is asked for it.

As on a real node, all files are read first, whatever is asked: the real tool does that here, too.
"""

from __future__ import annotations

import json
import os
import socket
import sys

REAL = "/lib/drbd/drbdadm-84"

words, source = sys.argv[1:], list[str]()
if "-c" in words:
    index = words.index("-c")
    source, words = words[index:index + 2], words[:index] + words[index + 2:]

given = sys.stdin.read() if source[1:] == ["-"] else ""


def ask_real(*question: str) -> None:
    """Read the configuration as the real one does, and end as it does where that fails."""
    text = os.memfd_create("config")
    os.write(text, given.encode())
    os.lseek(text, 0, os.SEEK_SET)
    actions = [(os.POSIX_SPAWN_DUP2, text, 0), (os.POSIX_SPAWN_OPEN, 1, "/dev/null", os.O_WRONLY, 0)]
    child = os.posix_spawn(REAL, [REAL, *source, *question], os.environ, file_actions=actions)
    if refused := os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]):
        sys.exit(refused)


names = [word for word in words if not word.startswith(("-", ":"))][1:]
if names:
    ask_real("sh-dev", *names)
# what the real one does not take it refuses here, too
if "adjust" not in words and any(word.startswith("-") for word in words):
    ask_real("-d", *words)

with socket.socket(socket.AF_UNIX) as daemon:
    try:
        daemon.connect("/dev/drbd/socket")
    except OSError as error:
        print(f"drbdadm: the stand-in does not run: {error}", file=sys.stderr)
        sys.exit(20)
    call = {"words": words, "source": [source, given, os.environ.get("__DRBD_NODE__", "")]}
    daemon.sendall(json.dumps(call).encode() + b"\n")
    answer = daemon.makefile().read()
code, out, err = json.loads(answer or '[20, "", "drbdadm: no answer\\n"]')
sys.stdout.write(out)
sys.stderr.write(err)
sys.exit(code)

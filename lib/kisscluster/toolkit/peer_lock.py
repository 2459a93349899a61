"""Hold a lock on the peer by ssh."""

import os
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from kisscluster.base import clock
from kisscluster.base.exits import Exit
from kisscluster.base.run import Running
from kisscluster.base.ssh import MARK, in_sh
from kisscluster.cluster.peer_ssh import PEER_TIMEOUT, SSH_COMMAND

# sshd needs two hours to notice that its client has lost power. So the holder of a lock sends a line every few
# seconds, and the lock is released when the lines stop.
KEEPALIVE, LOCK_EXPIRY = 5, 20


@contextmanager
def peer_lock(address: str, lock: str, owner: str, wait: int = 0, look: str = "") -> Iterator[tuple[Running, str]]:
    """Hold a lock on the peer inside the context. Yield the process and the output of the shell command `look`.

    `lock` is the path, or "" for no lock. `owner` is the name that State.lock reports there. The process exits with
    AGAIN if the lock stays busy for `wait` seconds, and runs on silently if the peer hangs. The lock is released
    seconds after this process ends, however it ends.
    """
    taken = f"flock -w {wait} -E {Exit.AGAIN:d} {shlex.quote(lock)}"
    taken = f"mkdir -p {shlex.quote(os.path.dirname(lock))}; exec {taken} " if lock else ""
    held = f"echo {MARK} $({look}); while read -rt{LOCK_EXPIRY}; do :; done"
    line = f"{taken}bash -c {shlex.quote(held)} {shlex.quote(f'/{owner}')}"
    sender = f'exec "$@" < <(while read -rt{KEEPALIVE}; test $? -gt 128; do echo; done)'
    end = clock.monotonic() + PEER_TIMEOUT
    source, ours = os.pipe()
    command = ["bash", "-c", sender, "bash", *SSH_COMMAND, f"root@{address}", in_sh(line)]
    with open(source), open(ours, "w"), Running(command, source=source) as program:
        stdout = program.files[1].fileno()
        while True:
            found = re.search(rf"{MARK} ?(.*)\n", os.pread(stdout, 1 << 16, 0).decode("utf-8", "replace"))
            if found or program.ended(0.1) or clock.monotonic() > end:
                break
        yield program, found[1] if found else ""

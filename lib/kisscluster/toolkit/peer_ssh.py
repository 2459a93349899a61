"""Run commands on the peer by ssh, as root, over whichever network answers."""

import os
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from kisscluster.base import clock
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, Running
from kisscluster.base.ssh import MARK, SSH, ask
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

# do not wait long for a dead node; ssh uses the first occurrence of an option
SSH_COMMAND = [SSH[0], "-oConnectTimeout=3", *SSH[1:]]
SSH_FAILED = 255  # ssh's exit status when it cannot connect
PEER_TIMEOUT = 30.0  # seconds for the peer to answer or to run a short command
# sshd needs two hours to notice that its client has lost power. So the holder of a lock sends a line every few
# seconds, and the lock is released when the lines stop.
KEEPALIVE, LOCK_EXPIRY = 5, 20


def addresses(local: LocalNode) -> list[str]:
    """The addresses to try: the storage link first, the host name last and only while the peer is alive.

    Administrators type `ssh node2`, so ssh may know the host key, port and user only under that name.
    A peer that is not installed yet has no address: another system may still answer there.
    """
    other, node = local.config.peer, state_files.node_facts(local)
    if node.missing:
        return []
    found = [other.storage, other.production]
    if node.alive:
        found.append(other.name)
    return found


def ask_peer(local: LocalNode, line: str, end: float, given: str = "") -> Completed:
    """Run `line` on the peer, with `given` on its stdin. If no address works, the result lists the errors."""
    why = dict[str, None]()
    for address in addresses(local):
        result = ask([*SSH_COMMAND, f"root@{address}", line], round(end - clock.monotonic(), 1), given)
        if result.status != SSH_FAILED:
            return result
        why[result.message] = None
    return Completed(SSH_FAILED, "", "; ".join(why) or "not installed yet")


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
    command = ["bash", "-c", sender, "bash", *SSH_COMMAND, f"root@{address}", line]
    with open(source), open(ours, "w"), Running(command, source=source) as program:
        stdout = program.files[1].fileno()
        while True:
            found = re.search(rf"{MARK} ?(.*)\n", os.pread(stdout, 1 << 16, 0).decode("utf-8", "replace"))
            if found or program.ended(0.1) or clock.monotonic() > end:
                break
        yield program, found[1] if found else ""

"""Run commands on the peer by ssh, as root, over whichever network answers."""

from kisscluster.base import clock
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed
from kisscluster.base.ssh import SSH, SSH_FAILED, ask
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

# do not wait long for a dead node; ssh uses the first occurrence of an option
SSH_COMMAND = [SSH[0], "-oConnectTimeout=3", *SSH[1:]]
PEER_TIMEOUT = 30.0  # seconds for the peer to answer or to run a short command


def addresses(local: LocalNode) -> list[str]:
    """The addresses to try: a working storage link first, the host name last and only while the peer is alive.

    Administrators type `ssh node2`, so ssh may know the host key, port and user only under that name.
    A peer that is not installed yet has no address: another system may still answer there.
    """
    other, node = local.config.peer, state_files.node_facts(local)
    if node.missing:
        return []
    found = [other.storage, other.production]
    if node.links.production and not node.links.storage:
        found.reverse()
    if node.alive:
        found.append(other.name)
    return found


def ask_peer(local: LocalNode, line: str, end: float, given: str = "") -> Completed:
    """Run `line` on the peer, with `given` on its stdin. If no address works, the result lists the errors."""
    return _try_addresses(local, line, end, given)[1]


def log_in(local: LocalNode, end: float) -> tuple[str, Completed]:
    """Return the first address that allows a login, and ssh's result."""
    return _try_addresses(local, "true", end)


def _try_addresses(local: LocalNode, line: str, end: float, given: str = "") -> tuple[str, Completed]:
    """Only a failed login leads to the next address. A command whose delimiter has arrived is not repeated."""
    why = dict[str, None]()
    for address in addresses(local):
        result, has_begun = ask([*SSH_COMMAND, f"root@{address}"], line, round(end - clock.monotonic(), 1), given)
        is_late = result.status == Exit.TIMEOUT
        if has_begun or (is_late and not why):
            return address, result
        if is_late:  # a hang must not hide the earlier errors
            why[f"no answer from {address}"] = None
            break
        why[result.message] = None
    return "", Completed(SSH_FAILED, "", "; ".join(why) or "not installed yet")

"""Wrappers for drbdadm. Its exit codes are explained in docs/dev/drbd.md, "Exit codes"."""

import re
from collections.abc import Callable

from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed, Runner
from kisscluster.cluster.decide.identifiers import Volume

REFUSED = 11  # the disk is open, the peer is primary, or the fence handler refused
NOT_UP = 10  # unknown minor or connection, already so
NO_GOOD_COPY = 17  # needs access to UpToDate data
UNREAD = (1, 10)  # also returned if drbdadm cannot parse its files, or finds no such resource for this host
TIMED_OUT = (20, Exit.TIMEOUT)  # by drbdadm's own limit, or by ours. The kernel may still do what was asked
WRAPPER = "/usr/libexec/kisscluster/drbdadm"  # our wrapper, also called by the kernel: reads only the one resource


def _call(runner: Runner, ask: Callable[..., Completed], *args: str) -> Completed:
    """Run drbdadm. Fall back to our wrapper if another guest's file or the host name makes it fail."""
    ended = ask("drbdadm", *args)
    if ended.status not in UNREAD or runner.query("drbdadm", "sh-dev", args[-1]).status not in UNREAD:
        return ended
    return ask(WRAPPER, *args)


def _do(runner: Runner, *args: str) -> Completed:
    return _call(runner, runner.do, *args)


def primary(runner: Runner, name: str, force: bool = False) -> Completed:
    """`force`: the administrator has accepted that this copy lacks data."""
    options = ["--force"] if force else []
    return _do(runner, "primary", *options, name)


def secondary(runner: Runner, name: str) -> Completed:
    return _do(runner, "secondary", name)


def down(runner: Runner, name: str) -> Completed:
    return _do(runner, "down", name)


def adjust(runner: Runner, name: str) -> Completed:
    """Apply the resource's file. A timeout shows no failed disk, so the next call continues the work."""
    ended = _do(runner, "adjust", name)
    # adjust first tries to attach a failed disk, and then skips the remaining steps
    if ended.status not in (0, *TIMED_OUT) and _detach_part(runner, name).status not in TIMED_OUT:
        connect(runner, name)
    return ended


def attach(runner: Runner, name: str, volumes: list[str]) -> Completed:
    """Bring these volumes up without a connection. The first two calls fail harmlessly if the resource exists."""
    _do(runner, "new-resource", name)
    _do(runner, "new-minor", name)
    ended = _do(runner, "attach", *volumes)
    if ended.status not in (0, *TIMED_OUT):
        _detach_part(runner, name)
    return ended


def _detach_part(runner: Runner, name: str) -> Completed:
    """A secondary connects with all volumes or with none. Otherwise it could overwrite a part of the peer's copy."""
    roles = _call(runner, runner.query, "role", name)
    return detach(runner, name) if set(roles.stdout.split()) == {"Secondary/Unknown", "Unconfigured"} else roles


def detach(runner: Runner, name: str) -> Completed:
    """DRBD refuses if a primary would lose its last good copy of a volume."""
    return _do(runner, "detach", name)


def wake_requests(runner: Runner, volume: str) -> None:
    """The volume must be detached already. A second `detach` then only wakes the requests that wait for it."""
    detach(runner, volume)


def resync_marked(runner: Runner, name: str, volumes: list[str]) -> Completed:
    """A primary with a whole copy can reconnect, which copies only the marked blocks. Any other must copy all."""
    ended = disconnect_from_primary(runner, name)
    if ended.status == NO_GOOD_COPY:
        return _do(runner, "invalidate-remote", *volumes)
    connect(runner, name)  # if this fails, the next tick connects
    return ended


def mark_inconsistent(runner: Runner, volume: str) -> Completed:
    """Clear the flags `consistent` and `up to date` of a detached volume. Unlike `invalidate`, it keeps the bitmap."""
    return _do(runner, "--", "--force", "::::0:0", "set-gi", volume)


def forget_primary(runner: Runner, volume: str) -> Completed:
    """Clear the flag `primary` of a detached volume. Without it, the attach would drop the activity log unread."""
    applied = _do(runner, "apply-al", volume)
    return applied if applied.status else _do(runner, "--", "--force", "::::::0", "set-gi", volume)


def connect(runner: Runner, name: str, discard: bool = False) -> Completed:
    """`discard` replaces our copy with the peer's. DRBD honours it only in a split brain."""
    options = ["--discard-my-data"] if discard else []
    return _do(runner, "connect", *options, name)


def two_primaries(runner: Runner, name: str, allowed: bool) -> bool:
    """Allow or forbid two primaries; the kernel informs the peer. False while both are primary, or without a peer.

    A StandAlone resource has no such option to clear: it reconnects without it.
    """
    ended = _do(runner, "net-options", f"--allow-two-primaries={'yes' if allowed else 'no'}", name)
    return ended.status == 0


def verify_alg(runner: Runner, name: str, algorithm: str) -> Completed:
    """Set the checksum for comparisons. The kernel passes it on to the peer, except for "" (none).

    Nodes with different algorithms disconnect at once, and a node that boots uses the one in its file.
    """
    return _do(runner, "net-options", f"--verify-alg={algorithm}", name)


def has_verify_alg(runner: Runner, name: str) -> bool:
    """True if the resource has an algorithm. One from its file is set on both nodes and must stay."""
    return "verify-alg" in runner.query("drbdsetup", "show", name).stdout


def verify(runner: Runner, name: str, volume: int, start: int, end: int) -> Completed:
    """Compare a range of sectors. If a comparison is already running, only its end changes."""
    return _do(runner, "--", f"--start={start}s", f"--stop={end}s", "verify", f"{name}/{volume}")


def outdate(runner: Runner, name: str) -> str:
    """Mark our copy as outdated. Return the error, or "".

    `outdate` alone does nothing while connected (docs/dev/drbd.md, "Outdating").
    """
    disconnect(runner, name)
    marked = _do(runner, "outdate", name)
    disks = _do(runner, "dstate", name)
    connect(runner, name)
    if runner.dry:
        return ""
    states = disks.stdout.split()
    all_outdated = bool(states) and all(state.startswith("Outdated") for state in states)
    if disks.status == 0 and all_outdated:
        return ""
    if marked.status:
        return f"drbdadm outdate: {marked.status}: {marked.message}"
    return f"drbdadm dstate: {disks.message!r}: expected Outdated"


def disconnect(runner: Runner, name: str) -> None:
    """Without asking the peer, as if the link had failed. It fails harmlessly if the resource is StandAlone."""
    _do(runner, "disconnect", "--force", name)


def disconnect_from_primary(runner: Runner, name: str) -> Completed:
    """Disconnect from a primary peer. Both kernels then treat our copy as outdated, and no write has to wait."""
    return _do(runner, "disconnect", name)


def invalidate(runner: Runner, volume: str) -> Completed:
    """Make the next resync copy all of a volume. If that is detached, one write to its meta-data does so."""
    return _do(runner, "invalidate", volume)


def volumes(runner: Runner, name: str) -> list[str]:
    """Such as web1/0. Raise Failure if the resource's file cannot be read."""
    text = _call(runner, runner.query, "dump", name).checked(f"{name}: drbdadm dump")
    return [f"{name}/{number}" for number in sorted(set(re.findall(r"(?m)^\s*volume (\d+) ", text))) or ["0"]]


def generation(runner: Runner, name: str) -> Completed:
    """The identifiers and flags of each volume, one line each."""
    return _call(runner, runner.query, "get-gi", name)


def lacks_metadata(runner: Runner, name: str) -> bool:
    """Without metadata, get-gi exits with 1 and prints nothing."""
    ended = generation(runner, name)
    return ended.status == 1 and not ended.message


def metadata_readable(runner: Runner, name: str) -> bool:
    return generation(runner, name).status == 0


def may_attach(runner: Runner, volume: str) -> bool:
    """False only if the meta-data are known to be unreadable. A failed change to them then does no harm."""
    return generation(runner, volume).status in (0, Exit.TIMEOUT)


def backing_disks(runner: Runner, name: str) -> list[str]:
    return _call(runner, runner.query, "sh-ll-dev", name).stdout.split()


def identifiers(runner: Runner, name: str) -> list[Volume]:
    """Empty unless all volumes are known. For a resource that is down, get-gi reads the metadata."""
    result = generation(runner, name)
    try:
        return [] if result.status else [Volume.parse(line) for line in result.stdout.split()]
    except ValueError:
        return []

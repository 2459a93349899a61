"""A guest goes back to its snapshot, whatever happened to it since: the same story on every pair."""

from __future__ import annotations

import time

from tests.lab.pair import NODES, VMS, Pair, other

VM = "web1"
HOME = VMS[VM].home
BY_RES = "${KC_BY_RES:-/dev/drbd/by-res}"
LATE = 240.0  # seconds for a command in an emulated machine


def copies(pair: Pair, vm: str = VM) -> list[str]:
    """What lies on each node's own disks; the guest is stopped, and the lock keeps the cluster's hands off them."""
    read = f"drbdadm primary {vm}; cat {BY_RES}/{vm}/* | sha256sum; drbdadm secondary {vm}"
    lock = f"/run/kisscluster/lock/{vm}"
    return [pair.run(node, f"flock {lock} sh -ec '{read}'", LATE).stdout.split()[0] for node in NODES]


def counts(pair: Pair, node: str = HOME) -> None:
    """From now on, it writes there."""
    since = time.monotonic()
    pair.wait(lambda: len(pair.dots(VM).after(since, node)) > 5, LATE, f"{VM} runs on {node}")


def snapshot(pair: Pair, vm: str = VM, node: str = HOME) -> str:
    """Of a guest that stands still, to know what its disks hold."""
    pair.run(node, f"kc-monitor {vm} qmp stop", LATE)
    pair.run(node, f"kc-snapshot {vm}", LATE)
    read = f"for disk in {BY_RES}/{vm}/*; do dd if=$disk iflag=direct bs=64K status=none; done | sha256sum"
    told = pair.run(node, read, LATE).stdout
    pair.run(node, f"kc-monitor {vm} qmp cont", LATE)
    return told.split()[0]


def there_and_back(pair: Pair) -> float:
    """How many seconds the way back takes."""
    before = snapshot(pair)
    counts(pair)
    pair.run(HOME, f"kc-monitor {VM} reset", LATE)
    counts(pair)
    pair.run(HOME, f"kill -9 $(cat /run/kisscluster/vm/{VM}/pid)")
    counts(pair)
    pair.run(HOME, f"kc-vm-stop {VM} && kc-vm-start {VM}", LATE)
    counts(pair)
    assert "snapshot of" in pair.run(HOME, "kc-status", LATE, check=False).stdout
    pair.run(HOME, f"kc-vm-stop {VM}", LATE)
    begun = time.monotonic()
    pair.run(HOME, f"kc-rollback --yes {VM}", LATE)
    took = time.monotonic() - begun
    assert copies(pair) == [before, before]
    pair.run(HOME, f"kc-vm-start {VM}", LATE)
    counts(pair)
    return took


def void_by_a_move(pair: Pair) -> None:
    """It is not held up, and there is no way back to what only the other node knows."""
    snapshot(pair)
    pair.run(HOME, f"kc-migrate {VM}", LATE)
    counts(pair, other(HOME))
    told = pair.run(HOME, "kc-status", LATE, check=False).stdout
    assert "is void: the guest moved to the other node" in told, told
    refused = pair.run(HOME, f"kc-rollback --yes {VM}", LATE, check=False)
    assert refused.returncode == 1 and "void" in refused.stderr
    pair.run(HOME, f"kc-snapshot --delete {VM}", LATE)

"""Checks of kc-snapshot and kc-rollback that run on both containers and virtual machines."""

from __future__ import annotations

import time

from tests.lab.pair import NODES, VMS, Pair, other

VM = "web1"
HOME = VMS[VM].home
BY_RES = "${KC_BY_RES:-/dev/drbd/by-res}"
TIMEOUT = 240.0  # seconds for a command in an emulated machine


def disk_checksums(pair: Pair, vm: str = VM) -> list[str]:
    """A checksum of each node's copy. The guest is stopped, and the lock keeps kc-failover from the disk."""
    read = f"drbdadm primary {vm}; cat {BY_RES}/{vm}/* | sha256sum; drbdadm secondary {vm}"
    lock = f"/run/kisscluster/lock/{vm}"
    return [pair.run(node, f"flock {lock} sh -ec '{read}'", TIMEOUT).stdout.split()[0] for node in NODES]


def wait_for_writes(pair: Pair, node: str = HOME) -> None:
    """Wait until the guest writes on that node."""
    since = time.monotonic()
    pair.wait(lambda: len(pair.dots(VM).after(since, node)) > 5, TIMEOUT, f"{VM} runs on {node}")


def snapshot(pair: Pair, vm: str = VM, node: str = HOME) -> str:
    """Take a snapshot while the guest is paused, and return the checksum of its disks."""
    pair.run(node, f"kc-monitor {vm} qmp stop", TIMEOUT)
    pair.run(node, f"kc-snapshot {vm}", TIMEOUT)
    read = f"for disk in {BY_RES}/{vm}/*; do dd if=$disk iflag=direct bs=64K status=none; done | sha256sum"
    output = pair.run(node, read, TIMEOUT).stdout
    pair.run(node, f"kc-monitor {vm} qmp cont", TIMEOUT)
    return output.split()[0]


def check_rollback(pair: Pair) -> float:
    """A snapshot survives a reset, a crash and a restart of the guest. Returns the seconds of the rollback."""
    before = snapshot(pair)
    wait_for_writes(pair)
    pair.run(HOME, f"kc-monitor {VM} reset", TIMEOUT)
    wait_for_writes(pair)
    pair.run(HOME, f"kill -9 $(cat /run/kisscluster/vm/{VM}/pid)")
    wait_for_writes(pair)
    pair.run(HOME, f"kc-vm-stop {VM} && kc-vm-start {VM}", TIMEOUT)
    wait_for_writes(pair)
    assert "snapshot of" in pair.run(HOME, "kc-status", TIMEOUT, check=False).stdout
    pair.run(HOME, f"kc-vm-stop {VM}", TIMEOUT)
    begun = time.monotonic()
    pair.run(HOME, f"kc-rollback --yes {VM}", TIMEOUT)
    took = time.monotonic() - begun
    assert disk_checksums(pair) == [before, before]
    pair.run(HOME, f"kc-vm-start {VM}", TIMEOUT)
    wait_for_writes(pair)
    return took


def check_migration_voids_snapshot(pair: Pair) -> None:
    """A snapshot blocks a typed move. It does not block the cluster's own, and cannot be rolled back afterwards."""
    snapshot(pair)
    for line in (f"kc-migrate {VM}", "kc-standby on"):
        refused = pair.run(HOME, line, TIMEOUT, check=False)
        assert refused.returncode == 107 and f"kc-snapshot --delete {VM}" in refused.stderr
    pair.run(HOME, "cd /run/kisscluster && echo yes 99 > local/standby && touch wake/failover", TIMEOUT)
    wait_for_writes(pair, other(HOME))
    pair.run(HOME, "kc-standby off", TIMEOUT)
    output = pair.run(HOME, "kc-status", TIMEOUT, check=False).stdout
    assert "is void: the guest moved to the other node" in output, output
    refused = pair.run(HOME, f"kc-rollback --yes {VM}", TIMEOUT, check=False)
    assert refused.returncode == 1 and "void" in refused.stderr
    pair.run(HOME, f"kc-snapshot --delete {VM}", TIMEOUT)

"""Another program has a guest's disk open when it is to migrate. This runs on containers and on virtual machines."""

from __future__ import annotations

import time

from tests.lab.memory_mark import mark, marked
from tests.lab.pair import Pair

VM, PATIENCE = "web1", 180.0  # seconds


def hold_disk(pair: Pair) -> None:
    reader = f"systemd-run -u reader -p Type=exec -p StandardInput=file:/dev/drbd/by-res/{VM}/0 sleep 900"
    pair.run("node1", reader)


def assert_runs_with_its_memory(pair: Pair, node: str) -> None:
    since = time.monotonic()
    pair.wait(lambda: pair.dots(VM).after(since, node), PATIENCE, f"{VM} writes on {node}")
    assert marked(pair, node, VM), "it has booted"


def assert_guest_waits_for_its_disk(pair: Pair) -> None:
    """kc-migrate is refused. A standby keeps the guest running, and migrates it once the disk is closed."""
    mark(pair, "node1", VM)
    hold_disk(pair)
    refused = pair.run("node1", f"kc-migrate {VM}", PATIENCE, check=False)
    assert refused.returncode == 75 and "held open by sleep" in refused.stderr, refused
    pair.run("node1", "kc-standby on")
    pair.wait(lambda: "held open by sleep" in pair.run("node1", "kc-status", check=False).stdout, PATIENCE, "an alarm")
    assert_runs_with_its_memory(pair, "node1")
    pair.run("node1", "systemctl stop reader")
    assert_runs_with_its_memory(pair, "node2")

"""An update makes a Debian guest panic at each boot, and a rollback repairs it."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from kisscluster.hypervisor.agent import Agent
from tests.container.debian_server import start_shop
from tests.lab.console import Serial
from tests.lab.container import ContainerPair
from tests.lab.rollback import disk_checksums, snapshot

pytestmark = pytest.mark.hours
UPDATE = "rm -r /usr/share /usr/lib/python* /usr/lib/systemd/systemd; sync; systemctl reboot --force --force"


def test_rollback_repairs_a_debian_guest_that_an_update_has_ruined(
        pair: ContainerPair, serial: Serial, tmp_path: Path) -> None:
    start_shop(pair, serial, tmp_path)

    pair.run("node1", "kc-monitor shop qmp stop")  # after snapshot() the guest commits rows again
    last, since = serial.committed, len(serial.lines)
    before = snapshot(pair, "shop")
    serial.wait(f"^has {last + 3}$", "node1")
    with Agent(str(pair.nodes["node1"].inside("/run/kisscluster/vm/shop")), 30) as agent:
        agent.execute("guest-exec", 30, path="/bin/sh", arg=["-c", UPDATE])
    serial.wait("Kernel panic|kill init", "node1", since)
    assert not [line for line in serial.lines[since:] if line.text.startswith("finds")]

    pair.run("node1", "kc-vm-stop shop")
    begun = time.monotonic()
    done = pair.run("node1", "kc-rollback --yes shop", 120)
    print(f"{done.stdout.strip()}, in {time.monotonic() - begun:.1f} s")
    assert disk_checksums(pair, "shop") == [before, before]
    since = len(serial.lines)
    pair.run("node1", "kc-vm-start shop", 60)
    found = serial.wait(r"^finds ok (\d+)$", "node1", since)
    assert last <= int(found[1]) <= last + 1  # the last one may not have been printed
    serial.wait(f"^has {last + 3}$", "node1", since)

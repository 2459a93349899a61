"""An update ruins a Debian server: it panics at each boot, and goes back to its snapshot."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from kisscluster.hypervisor.agent import Agent
from tests.container.debian_server import start_shop
from tests.lab.console import Serial
from tests.lab.container import ContainerPair
from tests.lab.rollback import copies, snapshot

pytestmark = pytest.mark.hours
UPDATE = "rm -r /usr/share /usr/lib/python* /usr/lib/systemd/systemd; sync; systemctl reboot --force --force"


def test_an_update_that_ruins_it(pair: ContainerPair, serial: Serial, tmp_path: Path) -> None:
    start_shop(pair, serial, tmp_path)

    before = snapshot(pair, "shop")
    last, since = serial.committed, len(serial.lines)
    serial.wait(f"^has {last + 3}$", "node1")
    with Agent(str(pair.nodes["node1"].inside("/run/kisscluster/vm/shop")), 30) as agent:
        agent.execute("guest-exec", 30, path="/bin/sh", arg=["-c", UPDATE])
    serial.wait("Kernel panic|kill init", "node1", since)
    assert not [line for line in serial.lines[since:] if line.text.startswith("finds")]

    pair.run("node1", "kc-vm-stop shop")
    begun = time.monotonic()
    done = pair.run("node1", "kc-rollback --yes shop", 120)
    print(f"{done.stdout.strip()}, in {time.monotonic() - begun:.1f} s")
    assert copies(pair, "shop") == [before, before]
    since = len(serial.lines)
    pair.run("node1", "kc-vm-start shop", 60)
    found = serial.wait(r"^finds ok (\d+)$", "node1", since)
    assert last <= int(found[1]) <= last + 1  # the last one may not have been told
    serial.wait(f"^has {last + 3}$", "node1", since)

"""kc-power with a stand-in for upsc, and what kc-status and kc-metrics show of it."""

from __future__ import annotations

import json
import os
import shutil
import time
from typing import Any

import pytest

from kisscluster.power.rules import state_of
from tests.cli.node import DEAD, HEALTHY, FakeNode, put, within
from tests.cli.test_status import healthy
from tests.lab.pair import slowness

OURS = 'SHUTDOWNCMD "/usr/bin/kc-power --low"'
DEBIANS = 'SHUTDOWNCMD "/sbin/shutdown -h +0"'
WILLING = "battery primary 1.0 wakes room"
REBOOT, POWEROFF = (f"systemctl --no-block --check-inhibitors=no {verb}" for verb in ("reboot", "poweroff"))


def with_ups(node: FakeNode, status: str, role: str = "secondary", peer: str | None = WILLING) -> None:
    """A healthy node1 whose UPS has had this status since the machine booted."""
    healthy(node)
    file = node.etc / "kisscluster.conf"
    file.write_text(f"battery_delay = 5\n{file.read_text()}    power_on = touch {node.base}/woken\n")
    put(node.base / "root/etc/nut/upsmon.conf", f'MONITOR ups@there 1 user "pass word" {role}\n{OURS}')
    shutil.copy(node.base / "bin/systemctl", node.base / "bin/upsc")
    node.answer("upsc", "ups@there", f"echo 'ups.status: {status}'")
    node.facts({"local/ups": f"{state_of(status)} {role} -999.0", "peer/local/ups": peer})


def step(node: FakeNode, status: int = 0) -> dict[str, Any]:
    done = node.call("kc-power", "--json")
    assert done.returncode == status, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


@pytest.mark.parametrize(("status", "state"), [
    ("OL CHRG", "mains"), ("OL LB", "mains"), ("OB CAL", "mains"), ("OB DISCHRG", "battery"), ("OB LB", "low"),
    ("OB LB CAL", "mains"), ("FSD OB CAL", "low"), ("FSD OL", "low"), ("WAIT", "unknown"), ("", "unknown"),
    ("OL OFF", "unknown")])
def test_the_states_of_nut(status: str, state: str) -> None:
    assert state_of(status) == state


def test_without_nut_it_does_nothing(node: FakeNode) -> None:
    assert step(node, 1)["power"] == "none" and not node.called()
    assert json.loads(node.call("kc-status", "--json").stdout)["power"] == {}


def test_standby_then_poweroff_then_resume(node: FakeNode) -> None:
    with_ups(node, "OB")
    before = node.snapshot()
    assert "standby" in node.call("kc-power", "-n").stdout and node.snapshot() == before
    assert [step(node)["action"] for _ in range(2)] == ["standby", "nothing"], "web1 is still here"
    node.drbd("web1", "Connected Secondary/Primary UpToDate/UpToDate r")
    node.facts({"local/running/web1": None, "peer/local/running/web1": ""})
    assert step(node)["action"] == "poweroff" and POWEROFF in node.called()
    node.answer("upsc", "ups@there", "echo 'ups.status: OL'")
    assert step(node)["action"] == "resume" and node.call("kc-standby", "status").returncode == 1


def test_a_standby_that_the_administrator_confirms_stays(node: FakeNode) -> None:
    with_ups(node, "OB")
    assert step(node)["action"] == "standby" and node.call("kc-standby", "on").returncode == 0
    node.answer("upsc", "ups@there", "echo 'ups.status: OL'")
    assert step(node)["action"] == "nothing" and node.call("kc-standby", "status").returncode == 0


@pytest.mark.parametrize(("fact", "value", "why"), [
    ("peer/local/ups", None, "reports no UPS"), ("peer/local/ups", "rubbish", "reports no UPS"),
    ("peer/local/ups", "battery primary 1.0 room", "see power_on"),
    ("peer/local/ups", "battery primary 1.0 wakes", "memory"),
    ("peer/local/ups", "battery secondary 1.0 wakes room", "no mains power either"),  # the second node would leave
    ("links", DEAD, "is silent"), ("local/maintenance", "yes 1", "maintenance"),
    ("peer/local/standby", "yes 1", "cannot run guests"), ("snapshot/web1", "1", "web1: it has a snapshot"),
    ("local/unmovable/web1", "why", "web1: it cannot be live"), ("local/queues/web1", "why", "web1: it cannot be live"),
    ("peer/local/unready/web1", "why", "web1: it could not start"),
    ("local/unfinished/web2", "yes 1", "web2: its disks"),
])
def test_what_keeps_the_guests_here(node: FakeNode, fact: str, value: str | None, why: str) -> None:
    with_ups(node, "OB")
    node.facts({fact: value})
    found = step(node)
    assert found["action"] == "nothing" and why in found["reason"]


def test_a_peer_that_is_not_installed_is_not_called_silent(node: FakeNode) -> None:
    with_ups(node, "OB", peer=None)
    file = node.etc / "kisscluster.conf"
    file.write_text(f"missing = node2\n{file.read_text()}")
    node.links(DEAD)
    node.facts({"peer/boot": None})
    found = step(node)
    assert found["action"] == "nothing" and found["reason"].endswith(" is not installed yet")


def test_the_snapshot_of_a_stopped_guest_keeps_the_node_on(node: FakeNode) -> None:
    with_ups(node, "OB")
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/UpToDate r")
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1", "snapshot/web1": "1",
                "local/standby": "yes 1"})
    assert step(node)["reason"] == "web1: it has a snapshot" and POWEROFF not in node.called()


def test_the_peer_gets_time_to_notice_the_same_cut(node: FakeNode) -> None:
    with_ups(node, "OB", "primary", "mains secondary 1.0 room")
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("battery_delay = 5", "battery_delay = 0"))
    node.facts({"local/ups": "mains primary 1.0"})
    assert step(node)["action"] == "nothing"
    node.facts({"local/ups": "battery primary -999.0", "peer/local/ups": "mains primary 1.0 room"})
    assert step(node)["action"] == "standby"


def test_the_peer_is_switched_on_until_it_is_heard(node: FakeNode) -> None:
    with_ups(node, "OB", "primary", "battery secondary 1.0")
    step(node)
    assert (node.run / "local/ups").read_text().split()[3:] == ["wakes", "room"]
    node.links(DEAD)
    node.answer("upsc", "ups@there", "echo 'ups.status: OL'")
    assert step(node)["action"] == "nothing", "the power has only just returned"
    for state in ("battery", "mains"):
        node.facts({"local/ups": f"{state} primary 1.0"})
        shown = node.call("kc-status").stdout
        assert "node2 went off during a power cut" in shown and ("switch it on" in shown) == (state == "mains")
    node.facts({"local/ups": "mains primary -999.0"})
    assert step(node)["action"] == "wake" and (node.base / "woken").exists()
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("power_on = touch", "power_on = echo secret; false"))
    done = node.call("kc-power")
    assert done.returncode == 69 and "ended with 1" in done.stderr and "secret" not in done.stdout + done.stderr
    node.links(HEALTHY)
    node.facts({"peer/local/ups": "mains secondary 1.0"})
    step(node)
    node.links(DEAD)
    assert step(node)["action"] == "nothing", "the peer was heard after the cut"


def test_a_low_battery_reboots_even_without_a_configuration(node: FakeNode) -> None:
    (node.etc / "kisscluster.conf").unlink()
    assert node.call("kc-power", "--low").returncode == 0
    assert node.called() == [REBOOT] and (node.lib / "power/hold").exists()


def test_a_secondary_follows_its_primary_if_upsmon_does_not(node: FakeNode) -> None:
    with_ups(node, "", peer="low primary 1.0")
    assert step(node, 69)["power"] == "low" and REBOOT not in node.called()
    node.facts({"local/ups": "low secondary -999.0"})
    assert step(node, 69)["action"] == "shutdown" and REBOOT in node.called()


def test_the_primary_waits_for_its_secondary_only_at_low_battery(node: FakeNode) -> None:
    with_ups(node, "OB LB", "primary", "low secondary 1.0")
    assert node.call("kc-power", "--leave", *within(5)).returncode == 0
    put(node.lib / "power/hold", "")
    assert node.call("kc-power", "--leave", "--timeout", "0.1").returncode == 124


@pytest.mark.parametrize("lines", ["", "MONITOR a@b 1 u secret primary\nMONITOR c@d 1 u secret primary"])
def test_exactly_one_ups_must_feed_the_node(node: FakeNode, lines: str) -> None:
    put(node.base / "root/etc/nut/upsmon.conf", f"{lines}\nMONITOR other@e 0 u secret secondary\n{OURS}")
    reason = step(node, 69)["reason"]
    assert "upsmon.conf" in reason and "expected one line" in reason and "secret" not in reason


@pytest.mark.parametrize("monitor", [
    "MONITOR ups@there 1 user pass\\ word primary", "MONITOR ups@there 1 \\\n  user password master # the cable",
    '\tMONITOR "ups@there" "1" "user" "pass\\" word" "PRIMARY"\r'])
def test_the_line_monitor_as_people_type_it(node: FakeNode, monitor: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"{monitor}\n{OURS}")
    assert step(node)["power"] == "mains" and (node.run / "local/ups").read_text().split()[1] == "primary"


@pytest.mark.parametrize(("lines", "status", "why"), [
    (f"{DEBIANS}\n{OURS}", 0, ""), (f"{OURS}\n# {DEBIANS}", 0, ""), (f"{OURS}\n{DEBIANS}", 1, "last SHUTDOWNCMD"),
    ("SHUTDOWNCMD /usr/bin/kc-power --low", 69, OURS), ('SHUTDOWNCMD "/usr/bin/kc-power"', 69, OURS)])
def test_the_shutdown_command_is_read_as_upsmon_reads_it(node: FakeNode, lines: str, status: int, why: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"MONITOR ups@there 1 user password primary\n{lines}")
    assert why in step(node, status)["reason"]


def test_only_the_first_start_of_the_heartbeat_waits(node: FakeNode) -> None:
    """A reboot that failed has left the file behind, and guests run."""
    with_ups(node, "OB")
    put(node.lib / "power/hold", "")
    with node.started("kc-power", "--boot") as process:
        assert process.wait(10 * slowness()) == 0
    assert (node.lib / "power/hold").exists(), "the next boot must still wait"


def test_what_kc_status_and_kc_metrics_show(node: FakeNode) -> None:
    healthy(node)
    node.facts({"local/ups": "unknown secondary 1.0", "peer/local/ups": "mains primary 1.0"})
    done = node.call("kc-status")
    assert done.returncode == 0 and "\n  power     node1=unknown node2=mains\n" in done.stdout
    os.utime(node.run / "local/ups", (time.time() - 99,) * 2)
    node.facts({"peer/local/ups": WILLING})
    done = node.call("kc-status")
    assert done.returncode == 1 and "node1 cannot read its UPS" in done.stdout
    assert "node2 runs on battery [power]" in done.stdout
    assert json.loads(node.call("kc-metrics", "--json").stdout)["on_battery"] == {"node2": True}

"""kc-power, with a stub for NUT's upsc."""

import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, SECONDARY
from tests.cli.kc_power.ups import (
    BYPASSED,
    GAVE_UP,
    ON_BATTERY,
    ON_LINE,
    POWEROFF,
    REBOOT,
    REQUESTED,
    STARTED,
    reboots,
    step,
    ups_reports,
    upsmon_logs,
    warnings,
    with_ups,
)
from tests.cli.node import DEAD, HEALTHY, FakeNode, put, until, within
from tests.lab.pair import slowness

pytestmark = pytest.mark.long


def test_kc_power_does_nothing_if_nut_is_not_configured(node: FakeNode) -> None:
    assert step(node, 1)["power"] == "none" and not node.called()
    assert json.loads(node.call("kc-status", "--json").stdout)["power"] == {}


def test_node_on_battery_goes_into_standby_powers_off_and_resumes_on_mains(node: FakeNode) -> None:
    with_ups(node, "OB")
    before = node.snapshot()
    assert "standby" in node.call("kc-power", "-n").stdout and node.snapshot() == before
    assert [step(node)["action"] for _ in range(2)] == ["standby", "nothing"], "web1 is still here"
    node.drbd("web1", SECONDARY)
    node.facts({"local/running/web1": None, "peer/local/running/web1": ""})
    assert step(node)["action"] == "poweroff" and POWEROFF in node.called()
    node.answer("upsc", "ups@there", "echo 'ups.status: OL'")
    assert step(node)["action"] == "resume" and node.call("kc-standby", "status").returncode == 1


def test_standby_on_battery_continues_on_mains_if_the_administrator_has_run_kc_standby_on(node: FakeNode) -> None:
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
def test_node_on_battery_keeps_its_guests_if_they_cannot_safely_move(
        node: FakeNode, fact: str, value: str | None, why: str) -> None:
    with_ups(node, "OB")
    node.facts({fact: value})
    found = step(node)
    assert found["action"] == "nothing" and why in found["reason"]


def test_kc_power_reports_a_peer_that_is_not_installed_as_such_and_not_as_silent(node: FakeNode) -> None:
    with_ups(node, "OB", peer=None)
    file = node.etc / "kisscluster.conf"
    file.write_text(f"missing = node2\n{file.read_text()}")
    node.links(DEAD)
    node.facts({"peer/boot": None})
    found = step(node)
    assert found["action"] == "nothing" and found["reason"].endswith(" is not installed yet")


def test_node_on_battery_stays_on_while_a_stopped_guest_has_a_snapshot(node: FakeNode) -> None:
    with_ups(node, "OB")
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1", "snapshot/web1": "1",
                "local/standby": "yes 1"})
    assert step(node)["reason"] == "web1: it has a snapshot" and POWEROFF not in node.called()


def test_node_on_battery_delays_its_standby_so_that_the_peer_can_notice_the_same_power_cut(node: FakeNode) -> None:
    with_ups(node, "OB", "primary", "mains secondary 1.0 room")
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("battery_delay = 5", "battery_delay = 0"))
    node.facts({"local/ups": "mains primary 1.0"})
    assert step(node)["action"] == "nothing"
    node.facts({"local/ups": "battery primary -999.0", "peer/local/ups": "mains primary 1.0 room"})
    assert step(node)["action"] == "standby"


def test_kc_power_switches_the_peer_on_after_a_power_cut_unless_it_has_been_heard_since(node: FakeNode) -> None:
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


def test_low_battery_reboots_the_node_even_without_a_configuration(node: FakeNode) -> None:
    (node.etc / "kisscluster.conf").unlink()
    assert node.call("kc-power", "--low").returncode == 0
    assert node.called() == [REBOOT] and (node.lib / "power/hold").exists()


def test_nut_secondary_shuts_down_after_a_delay_without_upsmon_if_the_primary_reports_low_battery(
        node: FakeNode) -> None:
    with_ups(node, "", peer="low primary 1.0")
    assert step(node, 69)["power"] == "low" and REBOOT not in node.called()
    node.facts({"local/ups": "low secondary -999.0"})
    assert step(node, 69)["action"] == "shutdown" and REBOOT in node.called()


def test_nut_primary_waits_for_the_secondary_only_in_a_shutdown_that_kc_power_started(node: FakeNode) -> None:
    with_ups(node, "OB LB", "primary", "low secondary 1.0")
    assert node.call("kc-power", "--leave", *within(5)).returncode == 0
    put(node.lib / "power/hold", "")
    assert node.call("kc-power", "--leave", "--timeout", "0.1").returncode == 124


def test_kc_power_at_boot_does_not_wait_for_mains_if_the_cluster_already_runs(node: FakeNode) -> None:
    """A failed reboot has left the file behind, and guests are running."""
    with_ups(node, "OB")
    put(node.lib / "power/hold", "")
    with node.started("kc-power", "--boot") as process:
        assert process.wait(10 * slowness()) == 0
    assert (node.lib / "power/hold").exists(), "the next boot must still wait"


@pytest.mark.parametrize(("before", "now", "log", "obeyed"), [
    ("OL BYPASS", None, [BYPASSED], False), ("OL BYPASS", None, [], False), ("OL OFF", None, [], False),
    ("OL", None, [ON_BATTERY, GAVE_UP.format("calibrating")], False),
    ("OL BYPASS", "FSD OL BYPASS", [BYPASSED], False),
    ("OL OFF", "FSD OL OFF", ["UPS [ups@there] is reported as (administratively) OFF"], False),
    ("OL BYPASS", None, [ON_BATTERY, ON_LINE, BYPASSED], False),
    ("OB", None, [], True), ("OL BYPASS", None, [ON_BATTERY, BYPASSED], True), ("OL", "OB LB", [], True),
    ("OL", "FSD OL", [], True), ("OL BYPASS", "FSD OL BYPASS", [BYPASSED, STARTED], True),
    ("OL BYPASS", None, [REQUESTED], True), ("OL", None, ["UPS ups@there: forced shutdown in progress"], True)])
def test_upsmon_shutdown_is_obeyed_only_on_battery_or_if_forced(
        node: FakeNode, before: str, now: str | None, log: list[str], obeyed: bool) -> None:
    with_ups(node, before, "primary", None)
    ups_reports(node, now)
    upsmon_logs(node, *log)
    if now is None:
        step(node, 69)
    assert reboots(node) == obeyed


@pytest.mark.parametrize(("role", "units"), [("primary", "nut-server.service nut-monitor.service"),
                                             ("secondary", "nut-monitor.service")])
def test_nut_is_restarted_after_it_requested_a_shutdown_without_a_power_cut(
        node: FakeNode, role: str, units: str) -> None:
    with_ups(node, "OL BYPASS", role, None)
    ups_reports(node, None)
    (node.etc / "kisscluster.conf").unlink()
    assert node.call("kc-power", "--low").returncode == 0
    assert node.called()[-1].endswith(f" try-restart {units}")


def test_forced_shutdown_typed_on_a_nut_secondary_is_obeyed(node: FakeNode) -> None:
    with_ups(node, "OL", peer="mains primary 1.0")
    upsmon_logs(node, REQUESTED)
    assert reboots(node)


@pytest.mark.parametrize("obeyed", [True, False])
def test_nut_secondary_obeys_a_forced_shutdown_on_mains_if_the_primary_reports_low_battery(
        node: FakeNode, obeyed: bool) -> None:
    with_ups(node, "FSD OL BYPASS", peer="mains primary 1.0")
    assert step(node)["power"] == "mains"
    with node.started("kc-power", "--low") as process:
        until(lambda: "journalctl --boot" in node.log.read_text().rpartition("upsc -c")[2])
        if obeyed:
            node.facts({"peer/local/ups": "low primary 2.0"})
        else:
            ups_reports(node, "OL BYPASS")
        assert process.wait(10 * slowness()) == 0
    assert (REBOOT in node.called()) == obeyed


@pytest.mark.parametrize(("log", "action"), [([], "shutdown"), ([ON_BATTERY, ON_LINE], "nothing")])
def test_kc_power_itself_shuts_the_node_down_if_ups_contact_stays_lost_on_battery(
        node: FakeNode, log: list[str], action: str) -> None:
    with_ups(node, "OB", "primary", None)
    ups_reports(node, None)
    upsmon_logs(node, *log)
    assert step(node, 69)["action"] == "nothing"
    state, role, _, *more = (node.run / "local/ups").read_text().split()
    node.facts({"local/ups": " ".join([state, role, "-999.0", *more])})
    upsmon_logs(node, STARTED)
    assert step(node, 69)["action"] == action


@pytest.mark.parametrize(("values", "action"), [
    (["battery.runtime: 299.00", "battery.runtime.low: 300"], "force"), (["battery.runtime.low: 300"], "nothing"),
    (["battery.runtime: 0", "battery.runtime.low: 300"], "nothing"), (["battery.runtime: 120"], "nothing"),
    (["battery.charge: 039", "battery.charge.low: 40"], "force"),
    (["battery.charge: 40", "battery.charge.low: 40", "battery.runtime: n/a", "battery.runtime.low: -1"], "nothing")])
def test_kc_power_forces_a_shutdown_below_the_charge_or_runtime_limit_without_a_low_battery_flag(
        node: FakeNode, values: list[str], action: str) -> None:
    with_ups(node, "OL", "primary", None)
    shutil.copy(node.base / "bin/systemctl", node.base / "bin/upsmon")
    ups_reports(node, "OB DISCHRG", *values)
    assert [step(node)["action"] for _ in range(2)] == ["nothing", action], "a flicker passes"
    assert ("upsmon -c fsd" in node.called()) == (action == "force")


@pytest.mark.parametrize(("status", "values", "warning"), [
    ("ALARM OL RB", ["ups.alarm: battery needs replacing"], "node1's UPS reports an alarm: battery needs replacing"),
    ("OL RB", [], "node1's UPS reports a worn battery"), ("OL LB", [], "low battery on mains power"),
    ("OL", ["battery.runtime: 120", "battery.runtime.low: 300"], "low battery on mains power"),
    ("OL OVER", [], "overloaded"), ("OL OFF", [], "its outlets are off"), ("ALARM OL", [], "names no reason"),
    ("OL DISCHRG", ["battery.charge: 80"], "onlinedischarge"), ("OL DISCHRG", ["battery.charge: 100"], ""),
    ("OL BYPASS", [], ""), ("OL CHRG TRIM", [], ""), ("CAL OB DISCHRG LB", [], "")])
def test_ups_fault_is_a_warning_while_it_lasts(node: FakeNode, status: str, values: list[str], warning: str) -> None:
    with_ups(node, "OL", "primary", "mains primary 1.0")
    ups_reports(node, status, *values)
    node.call("kc-power")
    found = warnings(node)
    assert warning in found if warning else not found
    ups_reports(node, "OL")
    assert step(node)["power"] == "mains" and not warnings(node)


def test_fault_of_a_shared_ups_is_reported_once(node: FakeNode) -> None:
    with_ups(node, "OL RB", peer="mains primary 1.0 worn")
    step(node)
    assert warnings(node).count("worn battery") == 1 and "node2's UPS" in warnings(node)


@pytest.mark.parametrize(("fact", "value"), [
    ("peer/local/lan", "gone"), ("peer/local/standby", "yes 1"), ("peer/local/unready/web1", "why")])
def test_node_on_battery_leaves_standby_if_its_peer_can_no_longer_run_the_guests(
        node: FakeNode, fact: str, value: str) -> None:
    with_ups(node, "OB")
    assert step(node)["action"] == "standby"
    node.facts({fact: value})
    assert step(node)["action"] == "resume"


@pytest.mark.parametrize(("values", "seconds"), [
    (["battery.runtime: 900"], 730), (["battery.runtime: 125"], 30), ([], 300)])
def test_battery_runtime_sets_a_deadline_for_migrations_until_the_power_returns(
        node: FakeNode, values, seconds) -> None:
    with_ups(node, "OB", "primary", "mains primary 1.0 room")
    ups_reports(node, "OB", *values)
    with node.beating():
        before = time.clock_gettime(time.CLOCK_BOOTTIME)
        node.call("kc-power")
        after = time.clock_gettime(time.CLOCK_BOOTTIME)
        assert before - 1 < float((node.run / "deadline/power").read_text()) - seconds < after + 1
        ups_reports(node, "OL", *values)
        node.call("kc-power")
    assert not (node.run / "deadline/power").exists()


def test_power_cut_during_a_reboot_sets_a_deadline_for_the_migrations(node: FakeNode) -> None:
    with_ups(node, "OL", "primary")
    node.facts({"local/leaving": "", "local/running/web1": ""})
    deadline = node.run / "deadline/power"
    with ThreadPoolExecutor() as pool:
        watching = pool.submit(node.call, "kc-power", "--watch")
        try:
            ups_reports(node, "OB", "battery.runtime: 600")
            until(deadline.exists)
            ups_reports(node, "OL")
            until(lambda: not deadline.exists())
        finally:
            node.facts({"local/running/web1": None})
    assert watching.result().returncode == 0


def test_no_guest_migrates_if_a_shared_battery_would_not_outlast_all_migrations(node: FakeNode) -> None:
    with_ups(node, "OB")
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text().replace("memory = 64", "memory = 65536"))
    node.facts({"local/running/web1": ""})
    ups_reports(node, "OB", "battery.runtime: 600")
    with node.beating():
        done = node.call("kc-power")
    assert "action=nothing" in done.stdout and "would not outlast the migrations" in done.stdout

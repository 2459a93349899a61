"""kc-power, with a stub for NUT's upsc."""

import json
import os
import shlex
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, SECONDARY
from tests.cli.node import DEAD, HEALTHY, FakeNode, put, until, within
from tests.cli.situations import make_healthy
from tests.lab.pair import slowness

OUR_COMMAND = 'SHUTDOWNCMD "/usr/bin/kc-power --low"'
DEBIAN_COMMAND = 'SHUTDOWNCMD "/sbin/shutdown -h +0"'
READY_PEER = "battery primary 1.0 wakes room"
REBOOT, POWEROFF = (f"systemctl --no-block --check-inhibitors=no {verb}" for verb in ("reboot", "poweroff"))
# upsmon 2.8.1 logs these
GAVE_UP = "UPS [ups@there] was last known to be {} and currently is not communicating, assuming dead"
BYPASSED, REQUESTED = GAVE_UP.format("on BYPASS"), "Signal 10: User requested FSD"
ON_BATTERY, ON_LINE = "UPS ups@there on battery", "UPS ups@there on line power"
STARTED = "Started nut-monitor.service - Network UPS Tools - power device monitor and shutdown controller."


def with_ups(node: FakeNode, status: str, role: str = "secondary", peer: str | None = READY_PEER) -> None:
    """A healthy node1 whose UPS has had this status since the machine booted."""
    make_healthy(node)
    file = node.etc / "kisscluster.conf"
    file.write_text(f"battery_delay = 5\n{file.read_text()}    power_on = touch {node.base}/woken\n")
    put(node.base / "root/etc/nut/upsmon.conf", f'MONITOR ups@there 1 user "pass word" {role}\n{OUR_COMMAND}')
    shutil.copy(node.base / "bin/systemctl", node.base / "bin/upsc")
    node.answer("upsc", "-c", "echo 10.0.0.1")
    ups_reports(node, status)
    state = {"OB": "battery", "OB LB": "low", "": "unknown"}.get(status, "mains")
    node.facts({"local/ups": f"{state} {role} -999.0", "peer/local/ups": peer})


def ups_reports(node: FakeNode, status: str | None, *values: str) -> None:
    """Set the UPS's status. None means that contact is lost."""
    lines = shlex.join([*values, f"ups.status: {status}"])
    stale = "echo Error: Data stale >&2; exit 1"
    node.answer("upsc", "ups@there", stale if status is None else f"printf '%s\\n' {lines}")


def upsmon_logs(node: FakeNode, *lines: str, old: str = "") -> None:
    """The journal of nut-monitor.service. `old` was logged long ago."""
    earlier = f'case "$*" in *--since=*) ;; *) echo {shlex.quote(old)} ;; esac'
    node.answer("journalctl", "--boot", f"{earlier}; printf '%s\\n' {shlex.join(lines)}")


def reboots(node: FakeNode) -> bool:
    assert node.call("kc-power", "--low").returncode == 0
    called = node.called()
    assert (REBOOT in called) == (node.lib / "power/hold").exists() != any("try-restart" in line for line in called)
    return REBOOT in called


def warnings(node: FakeNode) -> str:
    done = node.call("kc-status", "--json")
    found = [one["text"] for one in json.loads(done.stdout)["problems"]]
    assert done.returncode == bool(found)
    return "\n".join(found)


def step(node: FakeNode, status: int = 0) -> dict[str, Any]:
    done = node.call("kc-power", "--json")
    assert done.returncode == status, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


def test_power_does_nothing_without_nut(node: FakeNode) -> None:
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


def test_standby_that_the_administrator_confirms_outlasts_the_power_cut(node: FakeNode) -> None:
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


def test_power_does_not_call_an_uninstalled_peer_silent(node: FakeNode) -> None:
    with_ups(node, "OB", peer=None)
    file = node.etc / "kisscluster.conf"
    file.write_text(f"missing = node2\n{file.read_text()}")
    node.links(DEAD)
    node.facts({"peer/boot": None})
    found = step(node)
    assert found["action"] == "nothing" and found["reason"].endswith(" is not installed yet")


def test_snapshot_of_a_stopped_guest_keeps_the_node_powered_on(node: FakeNode) -> None:
    with_ups(node, "OB")
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1", "snapshot/web1": "1",
                "local/standby": "yes 1"})
    assert step(node)["reason"] == "web1: it has a snapshot" and POWEROFF not in node.called()


def test_node_on_battery_gives_the_peer_time_to_notice_the_same_power_cut(node: FakeNode) -> None:
    with_ups(node, "OB", "primary", "mains secondary 1.0 room")
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("battery_delay = 5", "battery_delay = 0"))
    node.facts({"local/ups": "mains primary 1.0"})
    assert step(node)["action"] == "nothing"
    node.facts({"local/ups": "battery primary -999.0", "peer/local/ups": "mains primary 1.0 room"})
    assert step(node)["action"] == "standby"


def test_peer_is_switched_on_after_a_power_cut_until_it_is_heard(node: FakeNode) -> None:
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


def test_nut_secondary_follows_its_primary_at_low_battery_even_without_upsmon(node: FakeNode) -> None:
    with_ups(node, "", peer="low primary 1.0")
    assert step(node, 69)["power"] == "low" and REBOOT not in node.called()
    node.facts({"local/ups": "low secondary -999.0"})
    assert step(node, 69)["action"] == "shutdown" and REBOOT in node.called()


def test_nut_primary_waits_for_its_secondary_only_at_low_battery(node: FakeNode) -> None:
    with_ups(node, "OB LB", "primary", "low secondary 1.0")
    assert node.call("kc-power", "--leave", *within(5)).returncode == 0
    put(node.lib / "power/hold", "")
    assert node.call("kc-power", "--leave", "--timeout", "0.1").returncode == 124


@pytest.mark.parametrize("lines", ["", "MONITOR a@b 1 u secret primary\nMONITOR c@d 1 u secret primary"])
def test_upsmon_conf_must_name_exactly_one_ups_that_feeds_the_node(node: FakeNode, lines: str) -> None:
    put(node.base / "root/etc/nut/upsmon.conf", f"{lines}\nMONITOR other@e 0 u secret secondary\n{OUR_COMMAND}")
    reason = step(node, 69)["reason"]
    assert "upsmon.conf" in reason and "expected one line" in reason and "secret" not in reason


@pytest.mark.parametrize("monitor", [
    "MONITOR ups@there 1 user pass\\ word primary", "MONITOR ups@there 1 \\\n  user password master # the cable",
    '\tMONITOR "ups@there" "1" "user" "pass\\" word" "PRIMARY"\r'])
def test_monitor_line_may_have_quotes_escapes_and_continuation_lines(node: FakeNode, monitor: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"{monitor}\n{OUR_COMMAND}")
    assert step(node)["power"] == "mains" and (node.run / "local/ups").read_text().split()[1] == "primary"


@pytest.mark.parametrize(("lines", "status", "why"), [
    (f"{DEBIAN_COMMAND}\n{OUR_COMMAND}", 0, ""), (f"{OUR_COMMAND}\n# {DEBIAN_COMMAND}", 0, ""),
    (f"{OUR_COMMAND}\n{DEBIAN_COMMAND}", 1, "last SHUTDOWNCMD"),
    ("SHUTDOWNCMD /usr/bin/kc-power --low", 69, OUR_COMMAND), ('SHUTDOWNCMD "/usr/bin/kc-power"', 69, OUR_COMMAND)])
def test_shutdown_command_is_read_as_upsmon_reads_it(node: FakeNode, lines: str, status: int, why: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"MONITOR ups@there 1 user password primary\n{lines}")
    assert why in step(node, status)["reason"]


def test_boot_option_does_not_wait_for_mains_once_the_heartbeat_has_run(node: FakeNode) -> None:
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
def test_nut_is_restarted_after_a_false_alarm(node: FakeNode, role: str, units: str) -> None:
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
def test_nut_secondary_waits_for_its_primary_to_judge_a_forced_shutdown(node: FakeNode, obeyed: bool) -> None:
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
def test_lost_ups_contact_on_battery_shuts_the_node_down_without_upsmon(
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
def test_low_battery_limits_of_ups_conf_apply_without_ignorelb(node: FakeNode, values: list[str], action: str) -> None:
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


@pytest.mark.parametrize(("server", "clients", "warns"), [
    ("there", "127.0.0.1", True), ("there", "", True), ("there", "10.0.0.2 10.0.0.11", True),
    ("localhost", "10.0.0.2", True), ("localhost:3493", "::1", False), ("there", "::ffff:192.0.2.11", False),
    ("there", "127.0.0.1 172.16.0.5", False)])
def test_upsmon_that_has_not_logged_in_is_a_warning(node: FakeNode, server: str, clients: str, warns: bool) -> None:
    with_ups(node, "OL", peer="mains primary 1.0")
    put(node.base / "root/etc/nut/upsmon.conf", f"MONITOR ups@{server} 1 user password secondary\n{OUR_COMMAND}")
    node.answer("upsc", f"ups@{server}", "echo 'ups.status: OL'")
    node.answer("upsc", "-c", f"printf '%s\\n' {clients}")
    node.answer("ip", "-o", "echo '4: eth2    inet 172.16.0.5/24 scope global eth2'")
    step(node)
    assert not warnings(node), "upsmon needs a moment"
    for file in (node.run / "local").glob("ups*"):
        os.utime(file, (time.time() - 20,) * 2)
    assert ("node1 would not be shut down by NUT: upsmon has not logged in" in warnings(node)) == warns
    node.called()
    step(node)
    assert any(line.startswith("upsc -c") for line in node.called()) == warns, "a login is checked once a minute"


@pytest.mark.parametrize(("delay", "action"), [("65535", "wake"), ("-1", "wake"), ("600", "nothing")])
def test_impossible_ups_shutdown_delay_does_not_postpone_waking_the_peer(
        node: FakeNode, delay: str, action: str) -> None:
    with_ups(node, "OL", "primary")
    ups_reports(node, "OL", f"ups.delay.shutdown: {delay}")
    node.links(DEAD)
    node.facts({"local/ups": f"mains primary {time.clock_gettime(time.CLOCK_BOOTTIME) - 60:.1f}"})
    put(node.lib / "power/wake", "")
    assert step(node)["action"] == action


@pytest.mark.parametrize(("fact", "value"), [
    ("peer/local/lan", "gone"), ("peer/local/standby", "yes 1"), ("peer/local/unready/web1", "why")])
def test_second_fault_ends_the_standby_of_a_power_cut(node: FakeNode, fact: str, value: str) -> None:
    with_ups(node, "OB")
    assert step(node)["action"] == "standby"
    node.facts({fact: value})
    assert step(node)["action"] == "resume"


@pytest.mark.parametrize(("status", "old", "obeyed"), [("BYPASS", ON_BATTERY, False), ("OB", ON_LINE, True)])
def test_old_upsmon_log_line_does_not_override_a_newer_ups_reading(node: FakeNode, status, old, obeyed) -> None:
    with_ups(node, status, peer=None)
    ups_reports(node, None)
    upsmon_logs(node, BYPASSED, old=old)
    node.call("kc-power")
    assert reboots(node) is obeyed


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

"""How kc-power reads NUT's configuration, its log, and the values of the UPS."""

import os
import time

import pytest

from tests.cli.kc_power.ups import (
    BYPASSED,
    ON_BATTERY,
    ON_LINE,
    OUR_COMMAND,
    reboots,
    step,
    ups_reports,
    upsmon_logs,
    warnings,
    with_ups,
)
from tests.cli.node import DEAD, FakeNode, put

DEBIAN_COMMAND = 'SHUTDOWNCMD "/sbin/shutdown -h +0"'


@pytest.mark.parametrize("lines", ["", "MONITOR a@b 1 u secret primary\nMONITOR c@d 1 u secret primary"])
def test_upsmon_conf_is_refused_if_no_ups_or_more_than_one_feeds_the_node(node: FakeNode, lines: str) -> None:
    put(node.base / "root/etc/nut/upsmon.conf", f"{lines}\nMONITOR other@e 0 u secret secondary\n{OUR_COMMAND}")
    reason = step(node, 69)["reason"]
    assert "upsmon.conf" in reason and "expected one line" in reason and "secret" not in reason


@pytest.mark.parametrize("monitor", [
    "MONITOR ups@there 1 user pass\\ word primary", "MONITOR ups@there 1 \\\n  user password master # the cable",
    '\tMONITOR "ups@there" "1" "user" "pass\\" word" "PRIMARY"\r'])
def test_monitor_line_of_upsmon_conf_may_have_quotes_escapes_and_continuation_lines(
        node: FakeNode, monitor: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"{monitor}\n{OUR_COMMAND}")
    assert step(node)["power"] == "mains" and (node.run / "local/ups").read_text().split()[1] == "primary"


@pytest.mark.parametrize(("lines", "status", "why"), [
    (f"{DEBIAN_COMMAND}\n{OUR_COMMAND}", 0, ""), (f"{OUR_COMMAND}\n# {DEBIAN_COMMAND}", 0, ""),
    (f"{OUR_COMMAND}\n{DEBIAN_COMMAND}", 1, "last SHUTDOWNCMD"),
    ("SHUTDOWNCMD /usr/bin/kc-power --low", 69, OUR_COMMAND), ('SHUTDOWNCMD "/usr/bin/kc-power"', 69, OUR_COMMAND)])
def test_kc_power_fails_unless_the_last_shutdowncmd_in_upsmon_conf_is_its_own_and_quoted(
        node: FakeNode, lines: str, status: int, why: str) -> None:
    with_ups(node, "OL")
    put(node.base / "root/etc/nut/upsmon.conf", f"MONITOR ups@there 1 user password primary\n{lines}")
    assert why in step(node, status)["reason"]


@pytest.mark.parametrize(("server", "clients", "warns"), [
    ("there", "127.0.0.1", True), ("there", "", True), ("there", "10.0.0.2 10.0.0.11", True),
    ("localhost", "10.0.0.2", True), ("localhost:3493", "::1", False), ("there", "::ffff:192.0.2.11", False),
    ("there", "127.0.0.1 172.16.0.5", False)])
def test_status_warns_if_upsmon_has_not_logged_in_to_the_nut_server(
        node: FakeNode, server: str, clients: str, warns: bool) -> None:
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


@pytest.mark.parametrize(("status", "old", "obeyed"), [("BYPASS", ON_BATTERY, False), ("OB", ON_LINE, True)])
def test_old_upsmon_log_line_does_not_override_a_newer_ups_reading(node: FakeNode, status, old, obeyed) -> None:
    with_ups(node, status, peer=None)
    ups_reports(node, None)
    upsmon_logs(node, BYPASSED, old=old)
    node.call("kc-power")
    assert reboots(node) is obeyed

"""A node with a UPS, and stubs for NUT's programs."""

import json
import shlex
import shutil
from typing import Any

from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy

OUR_COMMAND = 'SHUTDOWNCMD "/usr/bin/kc-power --low"'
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

"""The commands that kc-status suggests for a guest that cannot start, or is halted."""

from __future__ import annotations

import pytest

from kisscluster.base.finding import Finding
from kisscluster.monitoring.status.readiness import describe_halted, describe_unready

NODES = "node1", "node2"


@pytest.mark.parametrize(("remedy", "command"), [("file", ""), ("resource", ""), ("masked", "systemctl unmask /srv/a")])
def test_status_does_not_suggest_copying_a_file_that_both_nodes_lack(remedy: str, command: str) -> None:
    found = Finding("it needs /srv/a", remedy, "/srv/a")
    [item] = describe_unready("web1", "web1.conf", NODES, found, found)
    assert item.command == command and ("on both nodes" in item.advice) is bool(command)


def test_status_suggests_editing_an_unreadable_guest_definition_and_then_running_kc_configure() -> None:
    found = Finding("its definition cannot be read", "edit")
    [item] = describe_unready("web1", "/etc/a/web1.yml", NODES, found, found)
    assert item.command == "editor /etc/a/web1.yml && kc-configure web1" and not item.advice


@pytest.mark.parametrize(("state", "command"), [
    ("paused", "kc-monitor web1 qmp cont"),
    ("internal-error", "kc-monitor web1 reset && kc-monitor web1 qmp cont"),
    ("prelaunch", "kc-monitor web1 qmp cont"),
])
def test_halted_guest_is_reported_with_the_command_that_resumes_it(state: str, command: str) -> None:
    """After the reset of a halted guest, QEMU reports `prelaunch` and waits."""
    assert describe_halted("web1", state, "").command == command

"""A guest's crash is reported, although systemd starts the guest again within seconds."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.notifier import Notifier

HOUR = 3600
EVENT = '{"timestamp": {"seconds": 1, "microseconds": 2}, "event": "%s"}\r\n'


def count_restarts(notifier: Notifier, number: int, vm: str = "web1") -> None:
    notifier.node.answer("systemctl", "show", f"echo NRestarts={number}; echo Id=kc-vm@{vm}.service")


def later(notifier: Notifier, seconds: int) -> list[str]:
    """The events and levels that are sent now, and after that time."""
    sent = notifier.after_a_while()
    for file in notifier.node.run.glob("local/crashed/*"):
        seen, times, first, last, text = file.read_text().split()
        file.write_text(f"{seen} {times} {int(first) - seconds} {int(last) - seconds} {text}")
    return [" ".join(message.split("|")[:2]) for message in sent + notifier.after_a_while()]


def test_first_crash_is_one_warning_that_stops_no_upgrade_and_ends_by_itself(notifier: Notifier) -> None:
    count_restarts(notifier, 1)
    assert later(notifier, 24 * HOUR) == ["wrong warning"]
    (found,) = json.loads(notifier.node.call("kc-status", "--json").stdout)["problems"]
    assert (found["topic"], found["about"], found["stops_upgrade"]) == ("crashed", "web1", False)
    assert later(notifier, HOUR) == ["well notice"] and notifier.node.call("kc-check").returncode == 0


@pytest.mark.parametrize(("seconds", "expected"), [(HOUR, ["warning"]), (300, ["warning", "critical"])])
def test_twelve_crashes_give_at_most_three_messages(notifier: Notifier, seconds: int, expected: list[str]) -> None:
    sent = []
    for number in range(1, 13):
        count_restarts(notifier, number)
        sent += later(notifier, seconds)
    sent += later(notifier, HOUR) + later(notifier, 24 * HOUR)
    assert sent == [*(f"wrong {level}" for level in expected), "well notice"]


def test_restart_of_a_guest_that_runs_on_the_peer_is_no_crash(notifier: Notifier) -> None:
    """A cancelled migration leaves that."""
    count_restarts(notifier, 1, "web2")
    assert later(notifier, 0) == []


def test_typed_start_ends_the_warning(notifier: Notifier) -> None:
    count_restarts(notifier, 1)
    later(notifier, 0)
    count_restarts(notifier, 0)
    assert later(notifier, 0) == ["well notice"]


@pytest.fixture
def events(notifier: Notifier) -> Iterator[Path]:
    """The file of QEMU's events. A process with the name of web1's QEMU plays it."""
    node = notifier.node
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    (node.run / "console").mkdir(exist_ok=True)
    with subprocess.Popen([node.base / "kc-web1", "600"]) as process:
        node.facts({"vm/web1/pid": str(process.pid)})
        count_restarts(notifier, 0)
        yield node.run / "console/events.out"
        process.kill()


@pytest.mark.parametrize("event", ["GUEST_CRASHLOADED", "WATCHDOG"])
def test_crash_that_qemu_survives_is_one_warning(notifier: Notifier, events: Path, event: str) -> None:
    events.write_text(EVENT % "RESET")
    assert later(notifier, 0) == []
    events.write_text(EVENT % event + EVENT % "RESET")
    notifier.run("--dry-run")
    assert later(notifier, 24 * HOUR) == ["wrong warning"] and later(notifier, HOUR) == ["well notice"]


def test_printed_command_ends_the_warning_at_once(notifier: Notifier, events: Path) -> None:
    node = notifier.node
    events.write_text(EVENT % "WATCHDOG")
    count_restarts(notifier, 1)
    notifier.run()
    (found,) = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    assert "2 times" in found["text"] and "systemctl reset-failed kc-vm@web1;" in found["command"]
    count_restarts(notifier, 0)
    subprocess.run(found["command"].rpartition(";")[2].replace("/run/kisscluster", str(node.run)).split(), check=True)
    assert node.call("kc-status", "--quiet").returncode == 0 and later(notifier, 0) == []


def test_record_of_the_last_release_counts_no_new_crash(notifier: Notifier) -> None:
    notifier.node.facts({"local/crashed/web1": "2 1 5 5 web1"})
    count_restarts(notifier, 2)
    assert later(notifier, 0) == []

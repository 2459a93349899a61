"""A guest's crash is reported, although systemd starts the guest again within seconds."""

import json

import pytest

from tests.cli.notifier import Notifier

HOUR = 3600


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

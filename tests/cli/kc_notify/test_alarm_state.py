"""kc-notify remembers what it has sent, also across a reboot or with a damaged disk."""

import re

import pytest

from tests.cli.notifier import Notifier

MAINS, BATTERY = {"local/ups": "mains primary 1.0 worn"}, {"local/ups": "battery primary 2.0 worn"}


def test_recovery_is_notified_only_after_a_delay_and_with_the_right_duration(notifier: Notifier) -> None:
    notifier.stop("web1")
    notifier.run()
    notifier.pass_time(600)
    notifier.run()
    assert len(notifier.received()) == 1
    notifier.start()
    assert notifier.run().returncode == 0 and notifier.received() == [], "it has only just recovered"
    notifier.pass_time(130)
    notifier.run()
    (message,) = notifier.received()
    assert "web1 recovered after 7 minutes" in message


def test_reboot_neither_repeats_a_notification_nor_loses_the_recovery(notifier: Notifier) -> None:
    notifier.stop("web1")
    assert len(notifier.after_a_while()) == 1
    for folder in ("told", "news"):  # /run is empty after it
        for file in (notifier.node.run / folder).glob("*"):
            file.unlink()
    assert notifier.after_a_while() == []
    notifier.start()
    assert len(notifier.after_a_while()) == 1


@pytest.mark.parametrize("broken", ["", "since=1 until=0", "since=x until=0 at=1 tried=1 by=me owed= level=3 text=a"])
def test_notification_is_repeated_if_the_record_of_having_sent_it_is_corrupt(notifier: Notifier, broken: str) -> None:
    notifier.stop("web1")
    assert len(notifier.after_a_while()) == 1
    for root in (notifier.node.run, notifier.node.lib):
        (root / "told/down.web1").write_text(broken)
    assert len(notifier.after_a_while()) == 1


def test_problem_is_notified_only_once_even_if_the_state_disk_is_unwritable(notifier: Notifier) -> None:
    """The record in /run still lasts until the next boot."""
    notifier.stop("web1")
    (notifier.node.lib / "told/down.web1").mkdir(parents=True)  # nothing can be written there, nor removed
    assert len(notifier.after_a_while()) == 1
    assert notifier.after_a_while() == []
    notifier.start()
    assert len(notifier.after_a_while()) == 1
    assert notifier.after_a_while() == []


def subjects(notifier: Notifier, facts: dict[str, str]) -> list[str]:
    notifier.node.facts(facts)
    return [message.splitlines()[1] for message in notifier.after_a_while()]


def test_worn_battery_hides_no_power_cut_and_a_flapping_one_is_sent_once(notifier: Notifier) -> None:
    assert len(subjects(notifier, MAINS)) == 1
    (subject,) = subjects(notifier, BATTERY)
    assert "warning: node1 runs on battery" in subject
    assert not [line for facts in (MAINS, BATTERY, MAINS) for line in subjects(notifier, facts)]
    record = notifier.node.run / "told/power.node1"
    record.write_text(re.sub(r"@(\d\d+)", lambda gone: f"@{int(gone[1]) - 600}", record.read_text()))
    assert subjects(notifier, MAINS) == []
    assert subjects(notifier, BATTERY) == [subject], "the next power cut, ten minutes later"


@pytest.mark.parametrize(("facts", "messages"), [(MAINS, 0), (BATTERY, 1)])
def test_open_alarm_of_0_6_is_sent_again_only_for_a_hidden_cause_and_gets_its_end(
        notifier: Notifier, facts: dict[str, str], messages: int) -> None:
    (notifier.node.lib / "told").mkdir(exist_ok=True)
    (notifier.node.lib / "told/power.node1").write_text(
        "by=me since=1 until=0 at=40 tried=40 owed= level=4 text=node1's UPS reports a worn battery\n")
    assert len(subjects(notifier, facts)) == messages
    (end,) = subjects(notifier, {"local/ups": "mains primary 3.0"})
    assert "node1 recovered" in end


def test_brief_new_cause_is_not_sent_while_an_alarm_is_ending(notifier: Notifier) -> None:
    assert len(subjects(notifier, MAINS)) == 1
    for state in ("mains", "battery"):
        notifier.node.facts({"local/ups": f"{state} primary 2.0"})
        notifier.run()
        notifier.pass_time(60)
    assert notifier.received() == []

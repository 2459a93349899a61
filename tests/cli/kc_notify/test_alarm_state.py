"""kc-notify remembers what it has sent, also across a reboot or with a damaged disk."""

import pytest

from tests.cli.notifier import Notifier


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

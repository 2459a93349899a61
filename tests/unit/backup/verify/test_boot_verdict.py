"""Whether a guest has booted in a boot test."""

from __future__ import annotations

import pytest

from kisscluster.backup.verify import boot_verdict
from kisscluster.backup.verify.boot_verdict import AGENT, CONSOLE, SCREEN


@pytest.mark.parametrize(("text", "is_prompt"), [
    ("Debian GNU/Linux 13 shop ttyS0\r\n\r\nshop login: ", True),
    ("\x1b[0mshop \x1b[1mlogin:\x1b[0m ", True),
    ("Last login: Tue Dec 22\r\n", False),
    ("shop login: root\r\nPassword: ", False),
    ("Give root password for maintenance", False),
])
def test_login_prompt_is_recognised_on_the_console(text: str, is_prompt: bool) -> None:
    assert boot_verdict.asks_for_login(text) == is_prompt


def test_boot_test_needs_more_than_a_still_screen_if_the_last_one_saw_the_agent_or_a_login_prompt() -> None:
    """Either of the two counts, because the agent may have been removed."""
    assert boot_verdict.is_enough(SCREEN, "") and boot_verdict.is_enough(AGENT, boot_verdict.result(30, SCREEN, "b"))
    assert not boot_verdict.is_enough(SCREEN, boot_verdict.result(30, CONSOLE, "b"))
    assert not boot_verdict.is_enough(SCREEN, boot_verdict.result(30, AGENT, "b"))
    assert boot_verdict.is_enough(CONSOLE, boot_verdict.result(30, AGENT, "b"))


@pytest.mark.parametrize(("ran", "waited", "starved"), [
    (0.5, 600, True), (600, 601, True), (700, 650, False), (1, 2, False), (900, 0, False)])
def test_guest_that_mostly_waited_for_a_processor_in_a_boot_test_counts_as_starved(
        ran: float, waited: float, starved: bool) -> None:
    """It might boot on an idle node, so that is no alarm. A guest that slept or worked has had its chance."""
    assert boot_verdict.is_starved(ran, waited, 900) == starved

"""Has a guest booted? By its console and its screen; and its file, from what lies beside its backup."""

from __future__ import annotations

import zlib

import pytest

from kisscluster.backup.verify import boot_verdict
from kisscluster.backup.verify.boot_verdict import AGENT, CONSOLE, SCREEN
from kisscluster.hypervisor.screenshot import Picture, picture

WIDTH, HEIGHT = 8, 400
BLACK = Picture(WIDTH, HEIGHT, bytes(3 * WIDTH * HEIGHT))


def drawn(*lines: int) -> Picture:
    """A black picture with one dot on each of these lines."""
    points = bytearray(BLACK.points)
    for line in lines:
        points[3 * WIDTH * line] = 255
    return Picture(WIDTH, HEIGHT, bytes(points))


def test_only_a_complete_ppm_file_is_parsed() -> None:
    assert picture(b"P6\n8 400\n255\n" + BLACK.points) == BLACK
    for other in (b"", b"P6\n8 400\n255\n" + BLACK.points[1:], b"P5\n8 400\n255\n", b"P6\n0 0\n255\n"):
        assert picture(other) is None


def test_png_holds_the_pixels_of_the_picture() -> None:
    png = drawn(3).png()
    start = png.index(b"IDAT") + 4
    rows = zlib.decompress(png[start:])
    assert len(rows) == HEIGHT * (1 + 3 * WIDTH) and rows[3 * (1 + 3 * WIDTH) + 1] == 255


def test_blank_and_unchanged_screens_are_recognised() -> None:
    assert BLACK.is_blank and drawn(*range(1, 17)).is_blank, "a cursor"
    assert not drawn(*range(0, 400, 16)).is_blank
    assert drawn(1).rests(BLACK) and not drawn(*range(100)).rests(BLACK)
    assert not BLACK.rests(Picture(16, 200, BLACK.points)), "another resolution"


@pytest.mark.parametrize(("text", "is_prompt"), [
    ("Debian GNU/Linux 13 shop ttyS0\r\n\r\nshop login: ", True),
    ("\x1b[0mshop \x1b[1mlogin:\x1b[0m ", True),
    ("Last login: Tue Dec 22\r\n", False),
    ("shop login: root\r\nPassword: ", False),
    ("Give root password for maintenance", False),
])
def test_login_prompt_is_recognised_on_the_console(text: str, is_prompt: bool) -> None:
    assert boot_verdict.asks_for_login(text) == is_prompt


def test_screen_is_not_enough_if_agent_or_console_answered_last_time() -> None:
    """Either of the two counts, because the agent may have been removed."""
    assert boot_verdict.is_enough(SCREEN, "") and boot_verdict.is_enough(AGENT, boot_verdict.result(30, SCREEN, "b"))
    assert not boot_verdict.is_enough(SCREEN, boot_verdict.result(30, CONSOLE, "b"))
    assert not boot_verdict.is_enough(SCREEN, boot_verdict.result(30, AGENT, "b"))
    assert boot_verdict.is_enough(CONSOLE, boot_verdict.result(30, AGENT, "b"))


@pytest.mark.parametrize(("ran", "waited", "starved"), [
    (0.5, 600, True), (600, 601, True), (700, 650, False), (1, 2, False), (900, 0, False)])
def test_guest_that_mostly_waited_for_a_processor_counts_as_starved(ran: float, waited: float, starved: bool) -> None:
    """It might boot on an idle node, so that is no alarm. A guest that slept or worked has had its chance."""
    assert boot_verdict.is_starved(ran, waited, 900) == starved

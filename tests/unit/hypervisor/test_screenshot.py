"""Screenshots of a guest."""

from __future__ import annotations

import zlib

from kisscluster.hypervisor.screenshot import Picture, picture

WIDTH, HEIGHT = 8, 400
BLACK = Picture(WIDTH, HEIGHT, bytes(3 * WIDTH * HEIGHT))


def drawn(*lines: int) -> Picture:
    """A black picture with one dot on each of these lines."""
    points = bytearray(BLACK.points)
    for line in lines:
        points[3 * WIDTH * line] = 255
    return Picture(WIDTH, HEIGHT, bytes(points))


def test_screenshot_is_read_only_from_a_complete_ppm_file() -> None:
    assert picture(b"P6\n8 400\n255\n" + BLACK.points) == BLACK
    for other in (b"", b"P6\n8 400\n255\n" + BLACK.points[1:], b"P5\n8 400\n255\n", b"P6\n0 0\n255\n"):
        assert picture(other) is None


def test_screenshot_converted_to_png_keeps_its_size_and_a_drawn_pixel() -> None:
    png = drawn(3).png()
    start = png.index(b"IDAT") + 4
    rows = zlib.decompress(png[start:])
    assert len(rows) == HEIGHT * (1 + 3 * WIDTH) and rows[3 * (1 + 3 * WIDTH) + 1] == 255


def test_blank_and_unchanged_screens_are_recognised() -> None:
    assert BLACK.is_blank and drawn(*range(1, 17)).is_blank, "a cursor"
    assert not drawn(*range(0, 400, 16)).is_blank
    assert drawn(1).rests(BLACK) and not drawn(*range(100)).rests(BLACK)
    assert not BLACK.rests(Picture(16, 200, BLACK.points)), "another resolution"

"""Read the text in a screenshot of a console with the standard VGA font."""

from __future__ import annotations

import struct
import zlib
from pathlib import Path

FONT = Path("/usr/share/seabios/vgabios-stdvga.bin")  # 16 bytes for each letter
LETTER_A = bytes.fromhex("000010386cc6c6fec6c6c6c600000000")
WIDTH, HEIGHT = 8, 16


def text(png: bytes) -> str:
    """The lines of a console."""
    width, height = struct.unpack(">2I", png[16:24])
    size = struct.unpack(">I", png[33:37])[0]
    points = zlib.decompress(png[41:41 + size])
    rows = [points[at + 1:at + 1 + 3 * width] for at in range(0, len(points), 1 + 3 * width)]
    letters = font()

    def letter(x: int, y: int) -> str:
        cell = [rows[y + down][3 * x:3 * (x + WIDTH)] for down in range(HEIGHT)]
        bits = bytes(sum(bool(any(row[3 * at:3 * at + 3])) << 7 - at for at in range(WIDTH)) for row in cell)
        drawn = int.from_bytes(bits)
        return min(letters, key=lambda code: (letters[code] ^ drawn).bit_count()) if drawn else " "

    lines = ("".join(letter(x, y) for x in range(0, width - WIDTH + 1, WIDTH))
             for y in range(0, height - HEIGHT + 1, HEIGHT))
    return "\n".join(line.rstrip() for line in lines)


def font() -> dict[str, int]:
    """The bitmap of each letter. Linux draws f, m, v, w and x differently."""
    data = FONT.read_bytes()
    start = data.index(LETTER_A) - ord("A") * HEIGHT
    drawn = {chr(code): data[start + code * HEIGHT:start + (code + 1) * HEIGHT] for code in range(33, 127)}
    return {letter: int.from_bytes(bitmap) for letter, bitmap in drawn.items()}

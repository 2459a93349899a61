"""The commands that copy a checked image to a disk, piece by piece, so that the progress can be shown."""

import json
import shlex
from decimal import Decimal
from typing import Any, NamedTuple

from kisscluster.images.layout import QCOW2, RAW, VHD, VMDK
from kisscluster.images.source import Kind, Layer, Source

MIB, GIB = 1 << 20, 1 << 30
MAX_PIECES = 100  # of one image; each costs a call of Ansible
WITH_BACKING = (QCOW2, "qcow", "qed", VMDK)
# By default qemu-img waits for each write, and ends one at each compressed cluster and at every 4 KiB of zeroes.
# A mirrored write can take 10 ms. So keep 16 under way, which is its limit, and write short runs of zeroes as data.
FEW_WAITS = ["-W", "-m", "16", "-S", "1M"]
# -t none bypasses the page cache; otherwise a write that fails later would go unnoticed
CONVERT = ["qemu-img", "convert", "-n", *FEW_WAITS, "-t", "none", "-O", RAW]
# Fails with one line. Arguments: the image, the command, the lengths and times of its files when checked, the files.
GUARD = """
kc_status=0
kc_error=$(eval "$1" 2>&1) || kc_status=1
kc_error="$0 could not be copied. If it is damaged, copy it again: $kc_error"
kc_before=$2; shift 2
if test $# -gt 0 && test "$(LC_ALL=C stat --printf %s:%.9Y, -- "$@" 2>&1)" != "$kc_before"; then
    kc_error="$0 changed while it was copied: wait until it is complete, and run kc-configure again" kc_status=1
fi
test $kc_status = 0 || { printf %s "$kc_error" | tr '\\n' ' ' >&2; exit 1; }
"""


class Piece(NamedTuple):
    argv: list[str]
    size: int  # the bytes that it copies


def options(chain: tuple[Layer, ...]) -> dict[str, Any]:
    """QEMU's options for exactly these files and formats, so that it neither detects nor follows anything itself."""
    (file, parts), below = chain[0], chain[1:]
    layout = file.layout
    out: dict[str, Any] = {"driver": layout.format, "file": {"filename": file.path}}
    if layout.format == VHD and layout.flat:
        return out | {"driver": RAW, "size": layout.size}
    if layout.format == VHD:  # by default QEMU cuts some disks down to whole cylinders
        return out | {"force_size_calc": "current_size"}
    if layout.format == QCOW2 and parts:
        out["data-file"] = {"driver": "file", "filename": parts[0].path}
    if layout.format in WITH_BACKING:
        out["backing"] = options(below) if below else None
    return out


def arguments(chain: tuple[Layer, ...]) -> list[str]:
    """The image on qemu-img's command line."""
    top = chain[0].file
    return ["-f", RAW, top.path] if top.layout.format == RAW else [f"json:{json.dumps(options(chain))}"]


def pieces(source: Source, device: str, least: int = GIB) -> list[Piece]:
    """`least`: the bytes of a piece, unless the image is very large."""
    if source.size <= least:
        return [Piece(_guarded(source, [*arguments(source.chain), device]), source.size)]
    return _ranges(source, options(source.chain), device, 0, source.size, least)


def zeroing_pieces(source: Source, device: str, end: int) -> list[Piece]:
    """Zero the device behind the image. They begin at a whole MiB, so they must come before the image's pieces."""
    zeroes = {"driver": "null-co", "read-zeroes": True, "size": end}
    return _ranges(source, zeroes, device, source.size // MIB * MIB, end, GIB)


def _ranges(source: Source, origin: dict[str, Any], device: str, start: int, end: int, least: int) -> list[Piece]:
    step = max(least, -(-(end - start) // (MAX_PIECES * MIB)) * MIB)
    out, sides = [], (origin, {"driver": RAW, "file": {"filename": device}})
    for offset in range(start, end, step):
        size = min(step, end - offset)
        names = [f"json:{json.dumps({'driver': RAW, 'offset': offset, 'size': size, 'file': side})}" for side in sides]
        out.append(Piece(_guarded(source, names), size))
    return out


def _guarded(source: Source, names: list[str]) -> list[str]:
    files = [file for file in source.files if file.kind == Kind.REGULAR]
    expected = "".join(f"{file.length}:{Decimal(file.changed).scaleb(-9):.9f}," for file in files)
    given = [source.request.file, shlex.join([*CONVERT, *names]), expected, *(file.path for file in files)]
    return ["sh", "-c", GUARD, *given]

"""Has images checked by the KISScluster that is installed on the node, and reports the progress of their copy."""

from __future__ import annotations

import sys
from typing import Any

MIB, GIB = 1 << 20, 1 << 30
GIGABIT = 110 * MIB  # bytes a second
TOO_OLD = "it cannot be checked, because the node's KISScluster is older than 0.4: run kisscluster.pair.upgrade first"


def examined(lib: str, copy: dict[str, Any]) -> tuple[Any, str]:
    """The facts about a file that fills a volume, and why it is refused. lib: where the package's modules are."""
    sys.path.insert(0, lib)
    try:
        from kisscluster.images.api import Request, examine, refusal
    except ImportError:
        return None, TOO_OLD
    # A further disk may never have been formatted. Backups and Proxmox's volumes come as .raw files.
    may_be_blank = copy["key"] != "import" or (copy["volume"] > 0 and copy["file"].endswith(".raw"))
    source = examine(Request(copy["file"], copy["format"], copy.get("named", False), may_be_blank))
    return source, refusal(source)


def amount(size: int) -> str:
    return f"{size / GIB:.1f} GiB" if size >= GIB else f"{-(-size // MIB)} MiB"


def duration(seconds: float) -> str:
    if seconds > 5400:
        return f"{seconds / 3600:.1f} h"
    return f"{seconds / 60:.0f} min" if seconds > 90 else f"{max(seconds, 1):.0f} s"


def announcement(name: str, size: int) -> str:
    return f"{name}: {amount(size)} to copy: about {duration(size / GIGABIT)} at {GIGABIT // MIB} MiB/s (1 Gbit/s)"


def progress(name: str, done: int, total: int, seconds: float) -> str:
    speed = max(done, 1) / max(seconds, 0.001)
    rest = f"about {duration((total - done) / speed)} left" if done < total else f"took {duration(seconds)}"
    return f"{name}: {amount(done)} of {amount(total)} copied, {speed / MIB:.0f} MiB/s, {rest}"

"""What a kernel has in place of DRBD 8.4, from modinfo's output and the modules' file names."""

from __future__ import annotations

from collections.abc import Callable

from ..module_utils.drbd_version import unfit_drbd, version_in


class FilterModule:
    def filters(self) -> dict[str, Callable[[str], str]]:
        return {"unfit_drbd": lambda text: unfit_drbd(version_in(text))}

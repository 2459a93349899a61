"""An image as a definition names it, and as kc-configure judges it."""

from __future__ import annotations

from pathlib import Path

from kisscluster.configure.decide.definitions import Definition
from kisscluster.configure.observe import examine


def refusals(*images: object) -> list[str]:
    return [examine("shop", copy).refusal for copy in Definition("shop", {"import": list(images)}).copies]


def refusal(file: Path, form: str = "") -> str:
    return refusals({"file": str(file), "format": form} if form else str(file))[0]

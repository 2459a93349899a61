"""A guest goes back to its snapshot on real DRBD: its disk is as it was, on both nodes."""

from __future__ import annotations

from tests.lab.rollback import there_and_back, void_by_a_move
from tests.virtual.conftest import Kept


def test_there_and_back(kept: Kept) -> None:
    pair = kept.take()
    kept.spoiled = True
    print(f"the way back took {there_and_back(pair):.1f} s")
    void_by_a_move(pair)

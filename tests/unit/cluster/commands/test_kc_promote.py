"""A race between kc-promote on both nodes. tests/cli has the whole command."""

import pytest

from kisscluster.cluster.act.drbd import REFUSED
from kisscluster.cluster.commands import kc_promote
from kisscluster.cluster.decide.promote import Promotion, Verdict
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.cluster.local_node import WEB1, call_for


@pytest.mark.parametrize(("home", "pause"), [("node1", 0.3), ("node2", 0.7)], ids=["home", "away"])
def test_refused_promotion_is_retried_sooner_on_the_guests_home_node_than_on_the_other_node(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, home: str, pause: float) -> None:
    """Otherwise they could refuse each other for ever ("Not in step")."""
    pauses: list[float] = []
    monkeypatch.setattr(kc_promote, "named_vm", lambda *_: WEB1._replace(node=home))
    monkeypatch.setattr(kc_promote, "verdict", lambda *_: Verdict(Promotion.GO, ""))
    monkeypatch.setattr(kc_promote, "promote_once", lambda *_: REFUSED)
    monkeypatch.setattr("time.sleep", pauses.append)
    monkeypatch.setattr("time.monotonic", lambda: float(len(pauses)) * pause)
    kc_promote.work(call_for(local, monkeypatch))
    assert set(pauses) == {pause}

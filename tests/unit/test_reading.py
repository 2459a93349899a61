"""In which order commands read and take away, and how often: what no run of theirs shows but one in a million."""

import argparse
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.cli import Call
from kisscluster.base.clock import boottime
from kisscluster.base.config import Config, Node, Vm
from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.cluster.act.drbd import REFUSED
from kisscluster.cluster.commands import kc_failover, kc_outdate, kc_promote, kc_quorum, markers
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.decide.plan import AHEAD, MIRRORED, Action
from kisscluster.cluster.decide.promote import GO, Verdict
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, node_facts

NODES = (Node("node1", "192.0.2.11", "10.0.0.1", ""), Node("node2", "192.0.2.12", "10.0.0.2", ""))
CONFIG = Config("", "demo", "192.0.2.1", 5324, 0.5, 3.0, 0.0, "manual", 600, NODES, NODES[0], NODES[1])
WEB1 = Vm("web1", "node1", 32, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120.0, "ide", "tcg", "", "utc", "")
EVEN = "Connected Secondary/Secondary UpToDate/UpToDate r"
WENT_ON = "WFConnection Primary/Unknown UpToDate/DUnknown r"


class Watched(State):
    """Tells what was read and taken away, in its order."""

    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.did: list[str] = []

    def read(self, name: str) -> str | None:
        self.did.append(f"read {name}")
        return super().read(name)

    def remove(self, name: str, durable: bool = False) -> bool:
        self.did.append(f"remove {name}")
        return super().remove(name, durable)


@pytest.fixture
def place(tmp_path: Path) -> LocalNode:
    (tmp_path / "conf").touch()
    config = CONFIG._replace(file=str(tmp_path / "conf"))
    return LocalNode(Watched(str(tmp_path / "run")), State(str(tmp_path / "lib")), config)


def call_of(place: LocalNode, monkeypatch: pytest.MonkeyPatch) -> Call:
    for module in (kc_failover, kc_outdate, kc_promote, kc_quorum):
        monkeypatch.setattr(module, "load_node", lambda _: place)
    monkeypatch.setattr(kc_failover, "known_vms", lambda _: ([WEB1], []))
    monkeypatch.setattr(kc_outdate, "named_vm", lambda *_: WEB1)
    options = argparse.Namespace(dry_run=False, quiet=True, verbose=False, json=False, timeout=1.0, config="",
                                 weigh=False,
                                 run_dir=place.run.root, what_if=None, vm="web1", leave=False)
    call = Call("kc-failover", options)
    call.run, call.state = place.run, place.state
    monkeypatch.setattr(call.runner, "do", lambda *_, **__: (_ for _ in ()).throw(AssertionError("it acts")))
    return call


def says(monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    word = Drbd.parse(line)
    assert word
    monkeypatch.setattr(kernel, "read", lambda: {"web1": word})


def test_the_links_are_read_as_one(place: LocalNode) -> None:
    """("One line")"""
    assert isinstance(place.run, Watched)
    place.run.write("links", str(Links()))
    place.run.did.clear()
    node_facts(place)
    assert place.run.did.count("read links") == 1


@pytest.mark.parametrize("module", [kc_failover, kc_quorum])
def test_the_flag_goes_before_anything_is_read(place: LocalNode, monkeypatch: pytest.MonkeyPatch, module: Any) -> None:
    """What changes from then on raises it again; taken away afterwards, a wake-up would be lost until the tick."""
    assert isinstance(place.run, Watched)
    flags = [f"{folder}/{module.__name__.rpartition('.kc_')[2]}" for folder in ("wake", "heartbeat")]
    for flag in flags:
        place.run.flag(flag)
    place.run.did.clear()
    module.work(call_of(place, monkeypatch))
    assert [place.run.did.count(f"remove {flag}") for flag in flags] == [1, 1]
    last = max(place.run.did.index(f"remove {flag}") for flag in flags)
    assert last < place.run.did.index("read alive") and last < place.run.did.index("read links")


@pytest.mark.parametrize(("verb", "mark", "line"), [(AHEAD, False, EVEN), (MIRRORED, True, WENT_ON)],
                         ids=["ahead", "mirrored"])
def test_a_mark_needs_the_kernels_own_word(place: LocalNode, monkeypatch: pytest.MonkeyPatch, verb: str, mark: bool,
                                           line: str) -> None:
    """It may have been given up, or have gone on, since the heartbeat looked ("New facts only")."""
    if mark:
        place.state.write("ahead/web1", "")
    says(monkeypatch, line)
    kc_failover.update_marks(call_of(place, monkeypatch), place, Action(verb, "web1", ""), WEB1)
    assert place.state.has("ahead/web1") == mark


@pytest.mark.parametrize(("line", "stays"), [("WFConnection Primary/Unknown UpToDate/DUnknown s", True),
                                             ("Connected Primary/Secondary UpToDate/UpToDate r", False)])
def test_ahead_is_removed_if_the_copies_reconnected_while_it_was_written(
        place: LocalNode, monkeypatch: pytest.MonkeyPatch, line: str, stays: bool) -> None:
    """The peer has withdrawn `yields` and is `even` again, but that report is still on its way."""
    monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: 100.0)
    facts = {"drbd/web1": line, "peer/drbd/web1": "WFConnection Secondary/Unknown UpToDate/DUnknown r",
             "peer/yields/web1": "", "alive": "100.000", "links": str(Links())}
    for name, value in facts.items():
        place.run.write(name, value)
    says(monkeypatch, line)
    assert markers.mark_ahead(call_of(place, monkeypatch), place, WEB1) == place.state.has("ahead/web1") == stays


def test_nothing_is_outdated_by_an_old_look(place: LocalNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """("New facts only"): connected again, and the heartbeat has not said so yet."""
    place.run.write("drbd/web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    place.run.write("yields/web1", "")
    place.run.write("peer/drbd/web1", WENT_ON)
    place.run.write("alive", f"{boottime():.3f}")
    place.run.write("links", str(Links()))
    says(monkeypatch, EVEN)
    with pytest.raises(Failure, match="has not reported on its disk"):
        kc_outdate.work(call_of(place, monkeypatch))


@pytest.mark.parametrize(("home", "pause"), [("node1", 0.3), ("node2", 0.7)], ids=["home", "away"])
def test_two_that_refuse_each_other_do_not_stay_in_step(place: LocalNode, monkeypatch: pytest.MonkeyPatch, home: str,
                                                        pause: float) -> None:
    """("Not in step")"""
    pauses: list[float] = []
    monkeypatch.setattr(kc_promote, "named_vm", lambda *_: WEB1._replace(node=home))
    monkeypatch.setattr(kc_promote, "verdict", lambda *_: Verdict(GO, ""))
    monkeypatch.setattr(kc_promote, "promote_once", lambda *_: REFUSED)
    monkeypatch.setattr("time.sleep", pauses.append)
    monkeypatch.setattr("time.monotonic", lambda: float(len(pauses)) * pause)
    kc_promote.work(call_of(place, monkeypatch))
    assert set(pauses) == {pause}

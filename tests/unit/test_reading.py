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
CONTINUED = "WFConnection Primary/Unknown UpToDate/DUnknown r"


class RecordingState(State):
    """Records what is read and removed, in order."""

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
def local(tmp_path: Path) -> LocalNode:
    (tmp_path / "conf").touch()
    config = CONFIG._replace(file=str(tmp_path / "conf"))
    return LocalNode(RecordingState(str(tmp_path / "run")), State(str(tmp_path / "lib")), config)


def call_for(local: LocalNode, monkeypatch: pytest.MonkeyPatch) -> Call:
    for module in (kc_failover, kc_outdate, kc_promote, kc_quorum):
        monkeypatch.setattr(module, "load_node", lambda _: local)
    monkeypatch.setattr(kc_failover, "known_vms", lambda _: ([WEB1], []))
    monkeypatch.setattr(kc_outdate, "named_vm", lambda *_: WEB1)
    options = argparse.Namespace(dry_run=False, quiet=True, verbose=False, json=False, timeout=1.0, config="",
                                 weigh=False,
                                 run_dir=local.run.root, what_if=None, vm="web1", leave=False)
    call = Call("kc-failover", options)
    call.run, call.state = local.run, local.state
    monkeypatch.setattr(call.runner, "do", lambda *_, **__: (_ for _ in ()).throw(AssertionError("it acts")))
    return call


def set_kernel_state(monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    drbd = Drbd.parse(line)
    assert drbd
    monkeypatch.setattr(kernel, "read", lambda: {"web1": drbd})


def test_links_are_read_only_once_for_a_decision(local: LocalNode) -> None:
    """The rule "One line"."""
    assert isinstance(local.run, RecordingState)
    local.run.write("links", str(Links()))
    local.run.did.clear()
    node_facts(local)
    assert local.run.did.count("read links") == 1


@pytest.mark.parametrize("module", [kc_failover, kc_quorum])
def test_wake_up_file_is_removed_before_anything_is_read(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, module: Any) -> None:
    """A later change creates it again. If it were removed afterwards, that change would wait for the next tick."""
    assert isinstance(local.run, RecordingState)
    files = [f"{folder}/{module.__name__.rpartition('.kc_')[2]}" for folder in ("wake", "heartbeat")]
    for file in files:
        local.run.flag(file)
    local.run.did.clear()
    module.work(call_for(local, monkeypatch))
    assert [local.run.did.count(f"remove {file}") for file in files] == [1, 1]
    last = max(local.run.did.index(f"remove {file}") for file in files)
    assert last < local.run.did.index("read alive") and last < local.run.did.index("read links")


@pytest.mark.parametrize(("verb", "mark", "line"), [(AHEAD, False, EVEN), (MIRRORED, True, CONTINUED)],
                         ids=["ahead", "mirrored"])
def test_ahead_changes_only_if_the_kernels_current_state_agrees(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, verb: str, mark: bool, line: str) -> None:
    """The disk's state may have changed since kc-heartbeat read it ("New facts only")."""
    if mark:
        local.state.write("ahead/web1", "")
    set_kernel_state(monkeypatch, line)
    kc_failover.update_marks(call_for(local, monkeypatch), local, Action(verb, "web1", ""), WEB1)
    assert local.state.has("ahead/web1") == mark


@pytest.mark.parametrize(("line", "stays"), [("WFConnection Primary/Unknown UpToDate/DUnknown s", True),
                                             ("Connected Primary/Secondary UpToDate/UpToDate r", False)])
def test_ahead_is_removed_if_the_copies_reconnected_while_it_was_written(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, line: str, stays: bool) -> None:
    """The peer has withdrawn `yields` and is `even` again, but that report is still on its way."""
    monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: 100.0)
    facts = {"drbd/web1": line, "peer/drbd/web1": "WFConnection Secondary/Unknown UpToDate/DUnknown r",
             "peer/yields/web1": "", "alive": "100.000", "links": str(Links())}
    for name, value in facts.items():
        local.run.write(name, value)
    set_kernel_state(monkeypatch, line)
    assert markers.mark_ahead(call_for(local, monkeypatch), local, WEB1) == local.state.has("ahead/web1") == stays


def test_disk_is_not_outdated_on_stale_facts(local: LocalNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disks have reconnected, and kc-heartbeat has not reported that yet ("New facts only")."""
    local.run.write("drbd/web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    local.run.write("yields/web1", "")
    local.run.write("peer/drbd/web1", CONTINUED)
    local.run.write("alive", f"{boottime():.3f}")
    local.run.write("links", str(Links()))
    set_kernel_state(monkeypatch, EVEN)
    with pytest.raises(Failure, match="has not reported on its disk"):
        kc_outdate.work(call_for(local, monkeypatch))


@pytest.mark.parametrize(("home", "pause"), [("node1", 0.3), ("node2", 0.7)], ids=["home", "away"])
def test_home_and_away_node_retry_a_refused_promotion_at_different_intervals(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, home: str, pause: float) -> None:
    """Otherwise they could refuse each other for ever ("Not in step")."""
    pauses: list[float] = []
    monkeypatch.setattr(kc_promote, "named_vm", lambda *_: WEB1._replace(node=home))
    monkeypatch.setattr(kc_promote, "verdict", lambda *_: Verdict(GO, ""))
    monkeypatch.setattr(kc_promote, "promote_once", lambda *_: REFUSED)
    monkeypatch.setattr("time.sleep", pauses.append)
    monkeypatch.setattr("time.monotonic", lambda: float(len(pauses)) * pause)
    kc_promote.work(call_for(local, monkeypatch))
    assert set(pauses) == {pause}

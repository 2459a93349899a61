"""Races in kc-failover and kc-quorum that a real run would almost never show. tests/cli has the whole commands."""

from typing import Any

import pytest

from kisscluster.base.state_names import Var
from kisscluster.cluster.commands import kc_failover, kc_quorum
from kisscluster.cluster.decide.plan import Action, Verb
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.cluster.local_node import CONTINUED, WEB1, RecordingState, call_for, set_kernel_state
from tests.unit.facts import EVEN


@pytest.mark.parametrize("module", [kc_failover, kc_quorum])
def test_failover_and_quorum_remove_their_trigger_files_before_they_read_the_state(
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


@pytest.mark.parametrize(("verb", "mark", "line"), [(Verb.AHEAD, False, EVEN), (Verb.MIRRORED, True, CONTINUED)],
                         ids=["ahead", "mirrored"])
def test_failover_rereads_drbds_state_before_it_marks_or_unmarks_a_disk_as_newer(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, verb: str, mark: bool, line: str) -> None:
    """The disk's state may have changed since kc-heartbeat read it ("New facts only")."""
    if mark:
        local.state.write(Var.AHEAD / "web1", "")
    set_kernel_state(monkeypatch, line)
    kc_failover.update_marks(call_for(local, monkeypatch), local, Action(Verb(verb), "web1", ""), WEB1)
    assert local.state.has(Var.AHEAD / "web1") == mark

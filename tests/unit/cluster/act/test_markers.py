"""A race in writing the marker `ahead`."""

import pytest

from kisscluster.base.state_names import Var
from kisscluster.base.state_types import RunFile
from kisscluster.cluster.act import markers
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.cluster.local_node import WEB1, call_for, set_kernel_state


@pytest.mark.parametrize(("line", "stays"), [("WFConnection Primary/Unknown UpToDate/DUnknown s", True),
                                             ("Connected Primary/Secondary UpToDate/UpToDate r", False)])
def test_disk_is_not_left_marked_as_newer_if_it_reconnected_while_the_mark_was_written(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch, line: str, stays: bool) -> None:
    """The peer has withdrawn `yields` and is `even` again, but that report is still on its way."""
    monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: 100.0)
    facts = {"drbd/web1": line, "peer/drbd/web1": "WFConnection Secondary/Unknown UpToDate/DUnknown r",
             "peer/yields/web1": "", "alive": "100.000", "links": str(Links())}
    for name, value in facts.items():
        local.run.write(RunFile(name), value)
    set_kernel_state(monkeypatch, line)
    assert markers.mark_ahead(call_for(local, monkeypatch), local, WEB1) == local.state.has(Var.AHEAD / "web1") == stays

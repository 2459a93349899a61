"""A race in kc-outdate. tests/cli has the whole command."""

import pytest

from kisscluster.base.clock import boottime
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Run
from kisscluster.cluster.commands import kc_outdate
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.cluster.local_node import CONTINUED, call_for, set_kernel_state
from tests.unit.facts import EVEN


def test_outdate_refuses_a_disk_that_has_reconnected_since_the_last_heartbeat(
        local: LocalNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disks have reconnected, and kc-heartbeat has not reported that yet ("New facts only")."""
    local.run.write(Run.DRBD / "web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    local.run.write(Run.YIELDS / "web1", "")
    local.run.write(Run.DRBD.peer / "web1", CONTINUED)
    local.run.write(Run.ALIVE, f"{boottime():.3f}")
    local.run.write(Run.LINKS, str(Links()))
    set_kernel_state(monkeypatch, EVEN)
    with pytest.raises(Failure, match="has not reported on its disk"):
        kc_outdate.work(call_for(local, monkeypatch))

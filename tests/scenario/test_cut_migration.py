"""Both nodes lose power around a migration. The simulated disks forget nothing, so only the resync is checked."""

import re
from pathlib import Path

import pytest

from tests.scenario.language import load
from tests.scenario.sim.play import Play

SCENARIO = """title: x
group: Migration
happens: x
admin: nothing
survived: yes

type {sender} kc-migrate --no-wait {vm}
{moment}
power off node1
power off node2
power on node1
power on node2
within 60 healthy
"""


@pytest.mark.long
@pytest.mark.parametrize(("vm", "sender", "receiver"), [("web1", "node1", "node2"), ("web2", "node2", "node1")])
@pytest.mark.parametrize("has_moved", [False, True], ids=["before the handover", "after the handover"])
def test_copy_that_the_guest_wrote_to_is_the_source_of_the_resync(
        tmp_path: Path, vm: str, sender: str, receiver: str, has_moved: bool) -> None:
    moment = f"within 10 {vm} runs on {receiver}" if has_moved else "wait 2"
    (file := tmp_path / "cut.scenario").write_text(SCENARIO.format(vm=vm, sender=sender, moment=moment))
    story = Play(load(file)).run().story()
    assert re.findall(rf"(node\d) +{vm}: disk SyncSource", story)[:1] == [receiver if has_moved else sender], story

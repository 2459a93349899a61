"""The levels and the remedies of the alarms."""

from __future__ import annotations

from kisscluster.base.alarm_catalogue import FULL, REMEDIES, Level, level_of
from kisscluster.base.finding import LATE, Finding
from kisscluster.cluster.for_tools import problems
from tests.unit.facts import node, vm

CONF = "/etc/kisscluster/kisscluster.conf"


def test_alarms_for_a_stopped_guest_and_a_failed_disk_are_critical_and_a_resync_is_not() -> None:
    (down,) = problems.vm_problems(node(), vm())
    assert level_of(down.topic) == Level.CRITICAL
    syncing = vm("SyncSource Primary/Secondary UpToDate/Inconsistent r", running=True)
    (resync,) = problems.vm_problems(node(), syncing)
    assert level_of(resync.topic) == Level.WARNING
    (failed,) = problems.vm_problems(node(), vm("Connected Primary/Secondary UpToDate/Diskless r", running=True))
    assert level_of(failed.topic) == Level.CRITICAL
    assert level_of("a topic that nobody has thought of") == Level.CRITICAL


def test_commands_suggested_by_alarms_have_the_placeholders_what_and_peer_filled_in() -> None:
    for remedy in REMEDIES.keys() - {LATE}:
        command = Finding("x", remedy, "/srv/a").command(CONF, "node2", "web1")
        assert command and "{what}" not in command and "{peer}" not in command
    assert Finding("x", "full", "/run").command(CONF, "node2") == FULL[0].format(what="/run")

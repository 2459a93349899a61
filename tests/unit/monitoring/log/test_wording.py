"""kc-log prints no internals, whichever release wrote the journal."""

import pytest

from kisscluster.base.node_names import Names
from kisscluster.monitoring.log.events import of_node
from kisscluster.monitoring.log.wording import reworded


@pytest.mark.parametrize(("program", "line", "text"), [
    ("kc-fence-peer", "web1: continues without the other copy: only this copy is current (answer 5)",
     "its disk continues without the other copy: only this copy is current"),
    ("kc-fence-peer", "web1: continues without the other copy: the peer was proven off (answer 7)",
     "its disk continues without the other copy: node2 was proven off"),
    ("kc-fence-peer", "web1: its writes are frozen until DRBD has an answer: WFConnection Primary/Unknown",
     "its writes are frozen: the other copy is unreachable"),
    ("kc-failover", "ahead web1: its writes reach only the copy on this node",
     "its disk continues without the other copy"),
    ("kc-failover", "send web1: this node is in standby", "migrating to node2: node1 is in standby"),
    ("kc-failover", "take web1: live migration from the peer", "migrating from node2"),
    ("kc-migrate", "moved web1: to the peer, while running", "migrated live to node2"),
    ("kc-migrate", "stays web1: it took too long", "not migrated: it took too long"),
    ("kc-migrate", "declined web1: it was not handed over in time",
     "incoming migration aborted: the switchover timed out"),
    ("kc-backup", "web1: not frozen (at_rest=no), so x", "backup or snapshot: its file systems are not frozen, so x"),
    ("kc-promote", "web1: drbdadm primary: 11: refused", "drbdadm primary: 11: refused"),
])
def test_journal_line_is_shown_in_plain_words(program: str, line: str, text: str) -> None:
    entry = {"SYSLOG_IDENTIFIER": program, "MESSAGE": line, "_UID": "0", "__REALTIME_TIMESTAMP": "0"}
    (event,) = of_node(Names("node1", "node2"), [entry], {})
    assert reworded(event).text == text

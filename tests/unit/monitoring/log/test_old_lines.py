"""kc-log shows the journal of 0.10, from before an upgrade or from the peer. The lines are those of its commands."""

import pytest

from kisscluster.base.node_names import Names
from kisscluster.monitoring.log.events import STARTED, of_node
from kisscluster.monitoring.log.summary import summary

RUNS = "systemd: Started kc-vm@web1.service"


def entry(second, line):
    program, _, text = line.partition(": ")
    fields = {"_PID": "1", "MESSAGE_ID": STARTED, "UNIT": "kc-vm@web1.service"} if line == RUNS else {}
    message = text if program == "kc-fence-peer" else line
    return {"SYSLOG_IDENTIFIER": program, "MESSAGE": message, "_UID": "0", "__REALTIME_TIMESTAMP": f"{second}000000",
            **fields}


@pytest.mark.parametrize(("lines", "texts"), [
    (["kc-quorum: decision: all: the peer is dead: it was proven off",
      "kc-failover: web1: it waits for its turn in the start order",
      "kc-failover: start web1: it belongs here: the peer is dead: it was proven off",
      "kc-fence-peer: web1: continues without the other copy: the peer was proven off",
      "kc-failover: start web1: its disk is primary here", RUNS,
      "kc-failover: ahead web1: its writes reach only the copy on this node"],
     ["all guests belong here: node2 is dead: it was proven off", "started without the other copy"]),
    (["kc-fence-peer: web1: its writes are frozen until DRBD has an answer: WFConnection Primary/Unknown UpToDate/D s",
      "kc-fence-peer: web1: continues without the other copy: only this copy is current"],
     ["continues without the other copy; its writes were frozen for at least 1.0 s"]),
    (["kc-failover: send web1: this node is in standby", "kc-migrate: moved web1: to the peer while running"],
     ["migrated live to node2 in 1 s: node1 is in standby"]),
    (["kc-failover: take web1: live migration from the peer",
      "kc-migrate: declined web1: it was not handed over in time"],
     ["migrating from node2", "incoming migration aborted: it was not handed over in time"]),
    (["kc-notify: node2 is dead", "kc-notify: node2 had announced a shutdown or reboot.",
      "kc-notify: Now running on node1: web1", "kc-notify: May run on node2: web2"], ["node2 is dead"]),
], ids=["failover", "freeze", "migration", "failed migration", "notification"])
def test_steps_in_a_journal_of_0_10_are_merged(lines, texts):
    events = of_node(Names("node1", "node2"), [entry(*numbered) for numbered in enumerate(lines, 1)], {})
    assert [event.text for event in summary(events)] == texts

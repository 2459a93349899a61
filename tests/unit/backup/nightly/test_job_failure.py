"""The stored failures of the nightly jobs, also those of 0.10."""

import time

import pytest

from kisscluster.backup.nightly.job_failure import lack_of_room, reason_of
from kisscluster.backup.nightly.job_history import Record
from tests.cli.situations import call_and_node

NO_ROOM = "/var/lib/kisscluster/scratch has 9000 MiB free, but the boot test needs 90000"


@pytest.mark.parametrize("label", ["no backup: ", "not proven: ", "not compared: ", ""])
def test_reason_is_shown_without_its_label(label):
    assert reason_of(Record(1, f"{label}ssh node2: refused")) == "ssh node2: refused"


@pytest.mark.parametrize(("records", "reason"), [
    ({"prove.room": (2, "in any words"), "prove.failed": (1, "not proven: in any words")}, "in any words"),
    ({"prove.failed": (1, f"not proven: {NO_ROOM}")}, NO_ROOM),  # as 0.10 stores it
    ({"prove.room": (9, "older"), "prove.failed": (1, f"not proven: {NO_ROOM}")}, NO_ROOM),
    ({"prove.failed": (1, "not proven: guests start or move")}, None),
    ({"prove.room": (2, "in any words"), "prove.bad": (1, "no login")}, None),
])
def test_lack_of_room_counts_until_a_boot_test_has_run(node, records, reason):
    now = int(time.time())
    node.facts({f"../lib/past/{kind}/web1": f"{now - age} {text}" for kind, (age, text) in records.items()})
    found = lack_of_room(call_and_node(node)[1], "web1")
    assert (found and reason_of(found)) == reason

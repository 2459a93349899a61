"""The records of the nightly jobs, and their exchange with the peer."""

from pathlib import Path

import pytest

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.job_history import CLOCKS, Record, newest
from kisscluster.base.state_names import Past
from tests.cli.node import LOG_IN, FakeNode
from tests.cli.situations import call_and_node

LONG_AGO = 1_700_000_000


def test_newest_job_record_wins_unless_it_is_dated_in_the_future() -> None:
    old, new, future = Record(100, "old"), Record(200, "new"), Record(300 + CLOCKS, "by a wrong clock")
    assert newest(200, old, new) == newest(200, new, old) == newest(200, future, new, None) == new
    assert newest(200, future, None) == future and newest(200, None) is None
    assert newest(200, Record(200, "a"), Record(200, "b")) == newest(200, Record(200, "b"), Record(200, "a"))


@pytest.mark.parametrize("line", ["", "now", "-5 x", "99999999999999999999 x", None])
def test_line_without_a_valid_time_is_not_parsed_as_a_job_record(line: str | None) -> None:
    assert Record.parse(line) is None


def test_result_of_a_nightly_job_is_read_back_with_its_time_and_text(node: FakeNode) -> None:
    call, local = call_and_node(node)
    job_history.write(call, local, Past.BACKUP, "web1", "/srv/backup/web1_2026")
    record = job_history.read(local, "backup", "web1")
    assert record is not None and record.text == "/srv/backup/web1_2026" and record.when > LONG_AGO
    assert job_history.read(local, "backup", "web2") is None and job_history.read(local, "booted", "web1") is None


def test_job_records_from_the_peer_are_accepted_only_if_well_formed_and_for_known_guests(node: FakeNode) -> None:
    call, local = call_and_node(node)
    text = (f"backup/web1 {LONG_AGO} good\nbackup/gone {LONG_AGO}\n../../etc/web1 {LONG_AGO}\nbackup/../web1 5\n"
            f"backup/web2 then\nbackup {LONG_AGO}\n\nbackup/web1\n")
    assert job_history.parse(local, text) == {"backup/web1": Record(LONG_AGO, "good")}
    assert job_history.answer_sync(call, local, text) == ""
    assert job_history.answer_sync(call, local, "") == f"backup/web1 {LONG_AGO} good\n"
    assert [path.name for path in (node.lib / "past").rglob("*") if path.is_file()] == ["web1"]


def test_job_records_are_sent_to_the_peer_only_after_a_change_or_its_reboot(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    call, local = call_and_node(node)
    log, ssh = tmp_path / "asked", node.base / "bin/ssh"
    monkeypatch.setenv("KC_NODE", "node1")
    with node.beating():
        job_history.write(call, local, Past.BACKUP, "web1", "first")
        assert not job_history.sync(call, local)  # the peer is unreachable
        ssh.write_text(f"#!/bin/sh\n{LOG_IN}\ncat >> {log}\necho 'backup/web2 {LONG_AGO} theirs'\n")
        assert job_history.sync(call, local) and "backup/web1" in log.read_text()
        assert job_history.read(local, "backup", "web2") == Record(LONG_AGO, "theirs")
        log.unlink()
        assert job_history.sync(call, local) and not log.exists()
        job_history.write(call, local, Past.PROVE, "web1")
        assert "prove/web1" in log.read_text()
        log.unlink()
        node.facts({"peer/boot": "cd" * 16})  # it may be another machine
        assert job_history.sync(call, local) and "prove/web1" in log.read_text()

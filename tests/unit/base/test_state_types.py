"""A name from the catalogue is the path that has been released."""

import os

import pytest

from kisscluster.base.state import State
from kisscluster.base.state_names import Flags, Lock, Run, Var, planned_file
from kisscluster.base.state_types import Whose


@pytest.mark.parametrize(("name", "path"), [
    (Run.RUNNING.at(Whose.MINE) / "web1", "local/running/web1"),
    (Run.RUNNING.at(Whose.PEERS) / "web1", "peer/local/running/web1"),
    (Run.FIT.peer, "peer/local/fit"), (Run.DRBD.peer.prefix, "peer/drbd/"), (Lock.BACKUP.of("db"), "lock/db:backup"),
    (Var.WORDS / (Flags.STOPPED / "web1"), "words/stopped/web1"), (Var.IMPORT.of("db"), "import.db"),
])
def test_a_name_is_its_relative_path(name, path):
    assert name == path


@pytest.mark.parametrize(("name", "is_synced"), [
    (Var.AHEAD / "web1", True), (Var.SPLIT_BRAIN / "web1", True), (Var.WORDS / Flags.STANDBY, True),
    (Var.PAST.folder("backup") / "web1", True), (Var.SNAPSHOT / "web1", True), (Var.IMPORT.of("web1"), True),
    (Var.POWER_HOLD, True), (Var.POWER_WAKE, True), (Var.DRILL, True), (planned_file("of/a-later-version"), True),
    (Var.MET, True), (Var.PEER_CARD / "storage", True), (Var.PEER_KVM, True), (Var.GOOD_NODE, True),
    (Run.SNAPSHOT / "web1", False), (Var.TOLD / "peer.node2", False), (Var.SAME / "web1", False),
])
def test_only_what_must_survive_a_power_loss_waits_for_the_disk(name, is_synced, tmp_path, monkeypatch):
    state, synced = State(str(tmp_path)), []
    monkeypatch.setattr(os, "fsync", synced.append)
    assert state.write(name, "") and bool(synced) == is_synced
    synced.clear()
    assert state.remove(name) and bool(synced) == is_synced


def test_a_kind_of_lock_matches_that_of_any_guest_and_of_the_pair():
    locks = [Lock.GUEST.of("backup"), Lock.BACKUP.of("db"), Lock.RESTORE.of("db"), Lock.PAIR_BACKUP]
    assert list(filter(Lock.BACKUP.matches, locks)) == ["lock/db:backup", "lock/_pair:backup"]

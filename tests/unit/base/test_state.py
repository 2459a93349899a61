"""State files, also in folders that another user has tampered with."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state import TEXT, State, as_value
from kisscluster.base.state_names import Var


@pytest.fixture
def state(tmp_path: Path) -> State:
    return State(str(tmp_path))


def test_writing_a_state_file_never_follows_a_planted_symlink(state: State, tmp_path: Path) -> None:
    victim = tmp_path / "victim"
    victim.write_text("as it was\n")
    (tmp_path / f".decision.{os.getpid()}").symlink_to(victim)
    (tmp_path / "wake").mkdir()
    (tmp_path / "wake/failover").symlink_to(tmp_path / "made")
    assert state.write("decision", "home all is well")
    state.flag("wake/failover")
    with pytest.raises(OSError, match="symbolic links"), state.lock("wake/failover"):
        pass
    assert (tmp_path / "decision").read_text() == "home all is well\n"
    assert victim.read_text() == "as it was\n" and not (tmp_path / "made").exists()


def test_leftover_temporary_file_does_not_block_writing_a_state_file(state: State, tmp_path: Path) -> None:
    (tmp_path / f".decision.{os.getpid()}").write_text("half of a very long fac")
    assert state.write("decision", "none") and state.read("decision") == "none"
    assert state.names("") == ["decision"]


def test_reading_a_state_file_neither_waits_on_a_pipe_nor_follows_a_symlink(state: State, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    assert state.read("fifo") == ""
    writer = os.open(tmp_path / "fifo", os.O_RDWR)
    with pytest.raises(BlockingIOError):
        state.read("fifo")
    os.close(writer)
    (tmp_path / "secret").write_text("the shared key\n")
    (tmp_path / "link").symlink_to("secret")
    with pytest.raises(OSError, match="symbolic links"):
        state.read("link")


def test_error_for_a_busy_lock_names_the_command_that_holds_it(state: State, tmp_path: Path) -> None:
    script = "import fcntl, sys; own = open(sys.argv[3], 'w'); fcntl.flock(own, 2); print(flush=True); input()"
    line = [sys.executable, "-c", script, "/usr/bin/kc-prove", "web1", str(tmp_path / "proving")]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout and other.stdout.readline()
        with pytest.raises(Failure, match=r"held by `kc-prove web1 .*`, try again"), state.lock("proving"):
            pass
        other.communicate(b"\n")


def test_reading_a_state_file_returns_one_line_of_bounded_length(state: State, tmp_path: Path) -> None:
    (tmp_path / "long").write_text("x" * 10_000_000)
    (tmp_path / "two").write_text("one\ntwo\n")
    assert len(state.read("long") or "") == 4096
    assert state.read("two") == "one"


def test_writing_the_same_shortened_value_to_a_state_file_again_is_no_change(state: State) -> None:
    text = as_value("x" * (TEXT - 1) + " and more")
    assert state.write("local/unmovable/web1", text)
    assert not state.write("local/unmovable/web1", text)


def test_full_disk_error_names_the_file(state: State, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")
    monkeypatch.setattr(os, "rename", full)
    with pytest.raises(OSError, match="No space left") as caught:
        state.write("local/standby", "yes 1")
    assert caught.value.filename == state.path("local/standby")


def test_only_a_durable_write_syncs_the_state_file_before_its_rename_and_the_folder_after_it(
        state: State, monkeypatch: pytest.MonkeyPatch) -> None:
    synced = []
    monkeypatch.setattr(os, "fsync", lambda fd: synced.append((os.readlink(f"/proc/self/fd/{fd}"), state.has("drill"))))
    state.write(Var.DRILL, "")
    (file, named), (folder, named_then) = synced
    assert os.path.dirname(file) == folder == state.root and (named, named_then) == (False, True)
    state.write("links", "")
    assert len(synced) == 2


@pytest.mark.parametrize(("age", "is_synced"), [(0, True), (3600, False)])
def test_marker_of_another_process_is_synced_unless_it_is_old(
        state: State, monkeypatch: pytest.MonkeyPatch, age: int, is_synced: bool) -> None:
    synced: list[str] = []
    state.write("ahead/web1", "")
    monkeypatch.setattr(state, "age", lambda _: age)
    monkeypatch.setattr(os, "fsync", lambda fd: synced.append(os.readlink(f"/proc/self/fd/{fd}")))
    state.make_durable(Var.AHEAD / "web1")
    assert synced == ([state.path("ahead")] if is_synced else [])


def test_durable_write_is_undone_if_the_sync_fails(
        state: State, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a second attempt would find the marker, and continue although it was never synced."""
    def fails(folder: str) -> None:
        raise OSError(5, "Input/output error", folder)
    monkeypatch.setattr(State, "sync", staticmethod(fails))
    with pytest.raises(OSError, match="Input/output error"):
        state.write(Var.AHEAD / "web1", "")
    assert not state.has("ahead/web1")
    state.write("words/standby", "no 1")
    with pytest.raises(OSError, match="Input/output error"):
        state.write(Var.WORDS / "standby", "yes 2")
    assert state.read("words/standby") == "no 1"

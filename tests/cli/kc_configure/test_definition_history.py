"""kc-configure keeps the definitions in git, on both nodes."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.cli.configure_pair import ConfigurePair, set_outcome

pytestmark = pytest.mark.long


def test_configure_sets_git_push_urls_for_both_nodes_and_keeps_the_administrators_own(pair: ConfigurePair) -> None:
    """They are also corrected after a node's address has changed."""
    key = "remote.origin.pushurl"
    pair.call("kc-configure")
    urls = [str(pair.bare), f"ssh://root@10.0.0.2{pair.bare}"]
    assert pair.git(pair.work, "config", "--get-all", key).split("\n") == urls
    pair.git(pair.work, "config", "--unset-all", key)
    for url in ("nas:/srv/definitions.git", urls[0], f"ssh://root@10.9.0.2{pair.bare}"):
        pair.git(pair.work, "config", "--add", key, url)
    pair.call("kc-configure")
    assert pair.git(pair.work, "config", "--get-all", key).split("\n") == ["nas:/srv/definitions.git", *urls]


def test_failed_git_push_does_not_hide_the_errors_in_definitions(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    (pair.peer_bare / "hooks/pre-receive").symlink_to("/bin/false")
    pair.define("web1", "memory: 65\n")
    set_outcome(pair, 2, refused=["vm/shop.yml"], told=["vm/shop.yml: key cpus: missing"], notes=["a note"])
    done = pair.call("kc-configure")
    assert done.returncode == 69
    assert "a note\nvm/shop.yml: key cpus: missing\npush: " in done.stderr.replace("kc-configure: ", "")


def test_configure_message_option_sets_the_git_commit_message(pair: ConfigurePair) -> None:
    assert pair.call("kc-configure", "--message", "more memory").returncode == 0
    assert "more memory" in pair.git(pair.bare, "log", "--format=%s", "main")


def test_configure_fetches_the_peers_commits_and_the_check_option_reports_them_as_not_fetched(
        pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.commit_on_peer("web2")
    pair.define("web1", "memory: 65\n")
    assert "not here yet" in pair.call("kc-configure", "--check").stderr
    assert pair.call("kc-configure").returncode == 0
    assert len(pair.heads()) == 1 and (pair.work / "vm/web2.yml").exists()


def test_definition_file_changed_on_both_nodes_is_refused_with_a_command_that_resolves_it(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.commit_on_peer("web1")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 1 and "vm/web1.yml: changed both here and in node2/main" in done.stderr
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 65\n"
    command = done.stderr.splitlines()[-1].partition("discard your change: git -C ")[2].partition(", then")[0].split()
    pair.git(Path(command[0]), *command[1:])
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 128\n"


def test_configure_refuses_a_diverged_history_and_the_printed_merge_resolves_it(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.commit_on_peer("web2")
    pair.down("10.0.0.2", "192.0.2.12")
    pair.define("web1", "memory: 65\n")
    pair.call("kc-configure")
    pair.down()
    pair.called()
    for option in ([], ["--check"]):
        done = pair.call("kc-configure", *option)
        assert done.returncode == 1 and "diverged" in done.stderr and not pair.playbook_runs()
    assert f"git -C {pair.work} merge --no-edit node2/main, then kc-configure" in done.stderr
    pair.git(pair.work, "merge", "-q", "--no-edit", "node2/main")
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


def test_configure_refuses_to_run_during_an_unfinished_git_merge(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.commit_on_peer("web1")
    pair.git(pair.work, "fetch", "-q", str(pair.peer_bare), "main")
    pair.define("web1", "memory: 65\n")
    pair.git(pair.work, "commit", "-qam", "here")
    subprocess.run(["git", "-C", str(pair.work), "merge", "-q", "FETCH_HEAD"], capture_output=True)
    done = pair.call("kc-configure")
    assert done.returncode == 1 and "not finished" in done.stderr and "<<<<" not in pair.git(pair.work, "show", "HEAD")


def leave_git_locks(pair: ConfigurePair) -> list[Path]:
    """Create the lock files that a killed git leaves, on both nodes."""
    found = [pair.work / ".git/index.lock", pair.work / ".git/refs/heads/main.lock",
             pair.bare / "refs/heads/main.lock", pair.peer_bare / "refs/heads/main.lock",
             pair.peer_work / ".git/index.lock"]
    for path in found:
        path.touch()
    return found


def test_stale_locks_of_a_killed_git_are_removed(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    left = leave_git_locks(pair)
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 0 and not done.stderr, done.stderr
    assert len(pair.heads()) == 1 and not [path for path in left if path.exists()]


def test_configure_keeps_git_lock_files_while_a_git_process_runs(pair: ConfigurePair) -> None:
    """The administrator may have the editor open for a commit."""
    pair.call("kc-configure")
    left = leave_git_locks(pair)
    comm = pair.base / "root/proc/77/comm"
    comm.parent.mkdir(parents=True)
    comm.write_text("git\n")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "index.lock" in done.stderr
    assert all(path.exists() for path in left)


def test_configure_completes_a_git_repository_that_an_interrupted_git_init_left(pair: ConfigurePair) -> None:
    for folder in (pair.bare, pair.peer_bare):
        (folder / "refs").mkdir(parents=True)
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


def test_history_is_closed_to_other_users_on_both_nodes(pair: ConfigurePair) -> None:
    assert pair.call("kc-configure").returncode == 0
    histories = (pair.bare, pair.work / ".git", pair.peer_bare, pair.peer_work / ".git")
    assert [path.stat().st_mode & 0o007 for path in histories] == [0] * 4


def test_definitions_and_their_history_survive_a_power_loss_of_both_nodes(pair: ConfigurePair) -> None:
    (pair.base / "bin/sync").write_text('#!/bin/sh\nrm -rf "$2.synced"; cp -a "$2" "$2.synced"\n')
    pair.set_playbook(f"test -s {pair.work}.synced/vm/web1.yml || exit 1")
    assert pair.call("kc-configure").returncode == 0
    for folder in (pair.work, pair.bare, pair.peer_work, pair.peer_bare):
        shutil.rmtree(folder)
        Path(f"{folder}.synced").rename(folder)
        assert pair.git(folder, "show", "HEAD:vm/web1.yml") == "memory: 64"
        assert pair.git(folder, "config", "core.fsync") == "all"


def test_configure_fails_if_the_peer_cannot_sync(pair: ConfigurePair) -> None:
    (pair.base / "bin/sync").write_text('#!/bin/sh\ncase $2 in */peer/*) echo "sync: I/O error" >&2; exit 1; esac\n')
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "node2: sync: I/O error" in done.stderr

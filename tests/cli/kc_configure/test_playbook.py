"""kc-configure runs the playbook, reports its errors, and commits only what it has accepted."""

import json
from types import SimpleNamespace
from typing import Any

import pytest

from kisscluster.configure.command.playbook import time_limit
from tests.cli.configure_pair import WRITE_NUMBERS, ConfigurePair, set_outcome
from tests.cli.node import put, within
from tests.lab.host import tool

pytestmark = pytest.mark.long


def test_configure_runs_the_playbook_and_commits_once_and_a_second_run_commits_nothing(pair: ConfigurePair) -> None:
    done = pair.call("kc-configure")
    (head,) = pair.heads()
    assert (done.returncode, done.stdout) == (0, f"nodes='node1 node2' commit={head[:7]} check=no\n"), done.stderr
    assert pair.git(pair.peer_work, "log", "--format=%s", "--name-only").split("\n") == [
        "web1.yml on node1", "", "numbers.yml", "vm/web1.yml"]
    inventory = json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]
    assert list(inventory) == ["node1", "node2"]
    assert (inventory["node1"]["ansible_connection"], inventory["node2"]["ansible_host"]) == ("local", "10.0.0.2")
    assert inventory["node2"]["ansible_ssh_transfer_method"] == "piped", "sftp fails if a login script prints text"
    assert pair.playbook_runs() == [f"ansible-playbook -i {pair.run}/inventory.json kisscluster.pair.vms"
                             f" -e vms_definitions={pair.work} -e vms_report={pair.run}/refused"]
    assert pair.call("kc-configure").returncode == 0
    assert pair.heads() == {head}


def test_configure_prints_invalid_definitions_last_and_commits_only_the_valid_ones(pair: ConfigurePair) -> None:
    """The errors follow Ansible's output. All other files are committed and pushed, whatever was staged."""
    pair.call("kc-configure")
    pair.git(pair.work, "mv", "vm/web1.yml", "vm/shop.yml")
    for vm in ("größe", "web2"):
        pair.define(vm, "memory: 64\n")
    pair.git(pair.work, "add", "-A")
    errors = ["vm/shop.yml: key was, value 'web1': web1 runs on node1", "vm/größe.yml: expected another name"]
    refused = {"refused": ["vm/shop.yml", "vm/größe.yml"], "renamed": {"vm/shop.yml": "vm/web1.yml"}}
    set_outcome(pair, 2, told=errors, notes=["a note"], **refused)
    done = pair.call("kc-configure")
    assert (done.returncode, done.stdout[:19]) == (1, "nodes='node1 node2'")
    assert done.stderr.splitlines()[-3:] == [f"kc-configure: {line}" for line in ["warning: a note", *errors]]
    assert len(pair.heads()) == 1
    assert sorted(path.name for path in (pair.peer_work / "vm").iterdir()) == ["web1.yml", "web2.yml"]
    set_outcome(pair, 0)
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert sorted(path.name for path in (pair.peer_work / "vm").iterdir()) == ["größe.yml", "shop.yml", "web2.yml"]


def test_deleted_definition_is_not_committed_while_the_playbook_refuses_another_definition(pair: ConfigurePair) -> None:
    """The refused guest may need the file: it was renamed, and its definition lacks the key `was`."""
    pair.define("web2", "memory: 64\n")
    pair.call("kc-configure")
    (pair.work / "vm/web2.yml").unlink()
    for refused in (["vm/shop.yml"], []):
        set_outcome(pair, 2 if refused else 0, refused=refused)
        pair.call("kc-configure")
        assert (pair.peer_work / "vm/web2.yml").exists() == bool(refused)


def test_nothing_is_committed_if_the_playbook_refuses_defaults_yml(pair: ConfigurePair) -> None:
    set_outcome(pair, 2, done=False, refused=["defaults.yml"], told=["defaults.yml: expected lines `key: value`"])
    done = pair.call("kc-configure")
    assert done.returncode == 1 and done.stderr.endswith("defaults.yml: expected lines `key: value`\n")
    assert not pair.bare.exists() and not (pair.work / ".git").exists()


def test_configure_with_guest_names_commits_only_those_guests(pair: ConfigurePair) -> None:
    """Other definitions may be unfinished drafts."""
    for vm in ("shop", "db"):
        pair.define(vm, "memory: 64\n")
    assert pair.call("kc-configure", "shop", "web1").returncode == 0
    assert pair.playbook_runs()[0].endswith('-e {"vms_only": ["shop", "web1"]}')
    assert sorted(path.name for path in (pair.peer_work / "vm").iterdir()) == ["shop.yml", "web1.yml"]
    assert pair.git(pair.work, "status", "--porcelain") == "?? vm/db.yml"
    done = pair.call("kc-configure", "shpo")
    assert done.returncode == 2 and "vm/shpo.yml: not found" in done.stderr and not pair.playbook_runs()


def test_configure_with_the_check_option_changes_nothing(pair: ConfigurePair) -> None:
    pair.set_playbook("exit 0")
    assert pair.call("kc-configure", "--check").returncode == 0
    assert pair.playbook_runs()[0].endswith("--check --diff")
    assert not pair.bare.exists() and not (pair.work / ".git").exists() and not list((pair.base / "peer/lib").iterdir())
    pair.call("kc-configure")
    (head,) = pair.heads()
    pair.define("web1", "memory: 65\n")
    assert pair.call("kc-configure", "--check").returncode == 0
    assert pair.heads() == {head} and pair.git(pair.work, "status", "--porcelain") == "M vm/web1.yml"


def test_dry_run_of_configure_prints_the_pushes_and_changes_nothing(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    (head,) = pair.heads()
    pair.define("web1", "memory: 65\n")
    pair.called()
    done = pair.call("kc-configure", "--dry-run")
    assert done.returncode == 0 and pair.heads() == {head} and not pair.playbook_runs()
    assert pair.git(pair.work, "status", "--porcelain") == "M vm/web1.yml"
    assert [line.split("core")[0].split()[0] for line in done.stdout.splitlines() if "push" in line] == ["git", "git"]


def test_progress_of_the_playbook_is_not_buffered_without_a_terminal(pair: ConfigurePair) -> None:
    """A log file, or kc-restore, would get it hours late."""
    pair.set_playbook("echo unbuffered=$PYTHONUNBUFFERED")
    assert "unbuffered=1\n" in pair.call("kc-configure", "--check").stderr


def test_quiet_configure_shows_the_output_of_a_failed_playbook(pair: ConfigurePair) -> None:
    pair.set_playbook("echo a task has failed; exit 2")
    done = pair.call("kc-configure", "-q")
    assert done.returncode == 1 and "a task has failed" in done.stderr


def test_dry_run_of_configure_does_not_repeat_the_errors_of_the_last_run(pair: ConfigurePair) -> None:
    set_outcome(pair, 2, refused=["vm/web1.yml"], told=["vm/web1.yml: key cpus: missing"])
    assert pair.call("kc-configure").returncode == 1 and pair.call("kc-configure", "--dry-run").returncode == 0


@pytest.mark.parametrize("option", ["", "-v"])
def test_ansible_warnings_are_shown_only_with_verbose_or_after_a_failure(pair: ConfigurePair, option: str) -> None:
    noise = "echo $ANSIBLE_STDOUT_CALLBACK changed; echo a warning >&2"
    pair.set_playbook(f"{noise}; {WRITE_NUMBERS.format(etc=pair.etc)}")
    done = pair.call("kc-configure", *option.split())
    assert done.returncode == 0 and ("a warning" in done.stderr) == bool(option)
    assert option or done.stderr == "kisscluster.pair.brief changed\n"
    pair.set_playbook(f"{noise}; exit 2")
    done = pair.call("kc-configure", *option.split())
    assert done.returncode == 1 and "a warning\n" in done.stderr


@pytest.mark.parametrize("script,status", [("exit 2", 1), ("exit 4", 69), ("exit 127", 69), ("exec sleep 600", 124)])
def test_nothing_is_committed_if_the_playbook_fails_or_times_out(pair: ConfigurePair, script: str, status: int) -> None:
    pair.set_playbook(script)
    assert pair.call("kc-configure", *within(3)).returncode == status
    assert not pair.bare.exists() and not (pair.work / ".git").exists()
    pair.set_playbook(WRITE_NUMBERS.format(etc=pair.etc))
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


@pytest.mark.parametrize(("timeout", "limit"), [(3600, 7 * 86400), (60, 60)])
def test_playbook_may_run_for_a_week_because_zeroing_and_copying_take_hours(timeout: int, limit: int) -> None:
    call: Any = SimpleNamespace(timeout=timeout)
    assert time_limit(call) == limit


@pytest.mark.needs("ansible-playbook")
def test_configure_finds_its_playbook_beside_an_ansible_cfg_with_other_collections(pair: ConfigurePair) -> None:
    collection = pair.base / "root/usr/share/ansible/collections/ansible_collections/kisscluster/pair"
    put(collection / "playbooks/vms.yml", "- hosts: kisscluster")
    put(pair.base / "project/ansible.cfg", "[defaults]\ncollections_path = ./collections")
    real = f"ANSIBLE_HOME=. {tool('ansible-playbook')} --syntax-check"
    pair.set_playbook(f"cd {pair.base}/project; {real} kisscluster.pair.vms; exit")
    done = pair.call("kc-configure")
    assert done.returncode == 0 and "playbook: " in done.stderr, done.stderr

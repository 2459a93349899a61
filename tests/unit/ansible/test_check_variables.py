"""The playbook `install` refuses a misspelt variable, and a value that YAML does not read as it was meant."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.lab.host import tool
from tests.lint.project import ROOT
from tests.released.offer import loaded

CHECK = loaded(ROOT / "ansible/plugins/action/check_variables.py")
OPTIONS = CHECK.known_options()
INVENTORY = """\
kisscluster:
  hosts:
    node1:
      kisscluster_backup_password: #Xk29
      kisscluster_backups_keep: [12 months]
    node2:
      kisscluster_disks: ["{{ kisscluster_disk }}"]
      kisscluster_production: "{{ ansible_facts.default_ipv4.address }}"
      kisscluster_backup_password: "{{ secret }}"
  vars: {ansible_connection: local, kisscluster_rack: 4, kisscluster_disk: /dev/sdb, secret: Xk29}
"""


def remarks(line: str) -> list[Any]:
    ((name, value),) = yaml.safe_load(f"kisscluster_{line}").items()
    return list(CHECK.judge_value(name, value, OPTIONS[name]))


@pytest.mark.parametrize("line", [
    "backup_password:", "backup_password: #Xk29", "backup_password: [Xk29]", "backup_password: {Xk29}",
    "backup_password: no", "backup_password: 2020-01-29", "fence: [ipmi, Xk29]", "fence: no", "cluster:", "hardware:",
    "backup: yes", "backup_at: [14:00]", "backup_at: 14:00", "passwords:", "passwords: Xk29", "passwords: {board: 29}",
    "passwords: {board:Xk29}", "passwords: {board: ''}", "passwords: {../secret: Xk29}", "restic_env: {A: Xk29}"])
def test_value_that_is_no_text_is_refused_without_showing_a_password(line: str) -> None:
    ((text, stops),) = remarks(line)
    assert stops and text.startswith(f"kisscluster_{line.partition(':')[0]}: ") and "29" not in text


def test_number_as_password_is_named_but_does_not_stop_an_installed_pair() -> None:
    ((text, stops),) = remarks("backup_password: 292929")
    assert not stops and "in quotes" in text and "29" not in text


@pytest.mark.parametrize("line", [
    "hardware: 8", "fence_timeout: 0", "fence_timeout: 12.5", "cluster: 2024", "backup: no", "backup:", "fence:",
    "power_on:", "gateway:", "backup_password: '#x'", "backup_password: ''", "backup_at: '14:00'", "backup_keep:"])
def test_value_that_worked_with_a_release_is_accepted(line: str) -> None:
    assert remarks(line) == []


@pytest.mark.parametrize(("name", "meant"), [
    ("kisscluster_backups_keep", "kisscluster_backup_keep"), ("kisscluster_keep_backup", "kisscluster_backup_keep"),
    ("kisscluster_prot", "kisscluster_port"), ("kiscluster_fence", "kisscluster_fence"),
    ("KISScluster-fence", "kisscluster_fence"), ("upgrade_dril", "upgrade_drill")])
def test_misspelt_variable_is_refused_with_the_nearest_known_one(name: str, meant: str) -> None:
    ((text, stops),) = CHECK.judge_name(name, OPTIONS, ())
    assert stops and text.startswith(f"{name}: no such variable: expected {meant}.")


@pytest.mark.parametrize("name", ["rack", "storage_net", "fence_password", "backup_host", "production_ip",
                                  "production6", "backup_password_file"])
def test_own_variable_is_named_only_if_it_has_our_prefix_and_stops_nothing(name: str) -> None:
    assert [remark.stops for remark in CHECK.judge_name(f"kisscluster_{name}", OPTIONS, ())] == [False]
    assert not list(CHECK.judge_name(f"upgrade_{name}", OPTIONS, ()))


def test_results_of_an_earlier_playbook_do_not_count_as_unknown() -> None:
    assert "kisscluster_watchdog_device" in CHECK.results_of_roles()


def play(tmp_path: Path, program: str, *words: str) -> tuple[int, str]:
    (tmp_path / "ansible_collections/kisscluster").mkdir(parents=True)
    (tmp_path / "ansible_collections/kisscluster/pair").symlink_to(ROOT / "ansible")
    (tmp_path / "pair.yml").write_text(INVENTORY)
    (tmp_path / "play.yml").write_text("- import_playbook: kisscluster.pair.inventory\n"
                                       "- {hosts: all, gather_facts: false, tasks: [debug: {msg: continued}]}\n")
    environment = os.environ | {"ANSIBLE_COLLECTIONS_PATH": str(tmp_path), "ANSIBLE_HOME": str(tmp_path / "home")}
    done = subprocess.run([tool(program), "-vi", "pair.yml", *words], cwd=tmp_path, env=environment,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.long
@pytest.mark.parametrize("program", ["/usr/bin/ansible-playbook", "ansible-playbook"])
def test_error_in_the_variables_of_one_node_stops_the_run_for_both(tmp_path: Path, program: str) -> None:
    status, output = play(tmp_path, program, "play.yml")
    assert status == 2 and "ok: [node2]" in output and "continued" not in output, output
    assert "expected kisscluster_backup_keep" in output and "expected the password in quotes" in output
    assert "kisscluster_rack is no setting" in output and "kisscluster_disk: no such" not in output
    assert "Xk29" not in output


@pytest.mark.long
def test_upgrade_only_warns_of_the_same_errors(tmp_path: Path) -> None:
    status, output = play(tmp_path, "/usr/bin/ansible-playbook", "kisscluster.pair.upgrade", "--tags=always", "--check")
    assert status == 0 and "expected kisscluster_backup_keep" in output, output

"""The role `kisscluster`: the product accepts the files that it writes, and its checks refuse unfit nodes."""

import os
import re
import shlex
import subprocess
from pathlib import Path
from typing import Any

import jinja2
import pytest
import yaml

from kisscluster.base.config import Config, load
from kisscluster.base.exits import Failure
from kisscluster.base.secret import read_secret
from tests.lab.host import tool
from tests.lint.project import ROOT
from tests.unit.ansible.conf_file import FILE, settings

ROLE = ROOT / "ansible/roles/kisscluster"
LVM_VARIABLES = ('{"kisscluster_installed": ["node1", "node2"], "kisscluster_volume_group": "vg0", '
                 '"kisscluster_disks": []}')


def written(folder: Path, fence: str | None = None, before: str = "", **inventory: object) -> Config:
    """The file that an installation writes, as node1 loads it. `before`: the file that the pair had."""
    # as Ansible sets it
    environment = jinja2.Environment(trim_blocks=True, keep_trailing_newline=True, undefined=jinja2.ChainableUndefined)
    had = settings(before)
    variables = {
        "kisscluster_cluster": "demo", "kisscluster_ping": "192.0.2.1", "kisscluster_nodes": ["node1", "node2"],
        "kisscluster_newest": "5", "kisscluster_current": had["settings"],
        "kisscluster_current_fences": had["fences"], "kisscluster_current_power_ons": had["power_ons"], **inventory}
    derived = yaml.safe_load((ROLE / "vars/main.yml").read_text())
    role = yaml.safe_load((ROLE / "defaults/main.yml").read_text())
    role |= {key: derived[key] for key in ("kisscluster_fence_seconds", "kisscluster_machine")}
    for name, value in role.items():
        is_template = str(value).startswith("{{")
        variables.setdefault(name, environment.compile_expression(value[2:-2])(variables) if is_template else value)
    fences = {} if fence is None else {"kisscluster_fence": fence}
    fences |= {key: str(value) for key, value in inventory.items() if key == "kisscluster_power_on"}
    variables["hostvars"] = {f"node{number}": {"kisscluster_production": f"192.0.2.1{number}", **fences,
                                          "kisscluster_storage": f"10.0.0.{number}"} for number in (1, 2)}
    template = environment.from_string((ROLE / "templates/kisscluster.conf.j2").read_text())
    (folder / "kisscluster.conf").write_text(template.render(variables))
    return load(str(folder / "kisscluster.conf"), mine="node1")


@pytest.mark.long
@pytest.mark.parametrize("fence", [
    "", "true", "ipmi 'a b'", 'ipmi "a b"', """ipmi "a b" 'c, d'""", 'i="ipmi"\nuntil $i off; do sleep 1; done',
    'a """b""" c\nd "e"', "ipmi # not a comment", "ipmi %(x)s $HOME",
])
@pytest.mark.parametrize("timeout", [30, 0, 12.5, ""])
def test_installation_writes_the_inventorys_fence_command_and_timeout_unchanged_to_kisscluster_conf(
        tmp_path: Path, fence: str, timeout: float | str) -> None:
    found = written(tmp_path, fence, kisscluster_fence_seconds=timeout, kisscluster_machine="4" if timeout else "")
    assert (found.peer.fence, found.fence_timeout) == (fence, None if timeout == "" else timeout)
    assert found.hardware == (4 if timeout else 1) and not found.backup


def test_installation_writes_the_inventorys_backup_settings_to_kisscluster_conf(tmp_path: Path) -> None:
    found = written(tmp_path, kisscluster_backup="nas:/srv/a, b", kisscluster_backup_at=["02:00", "14:00"])
    assert (found.backup, found.backup_at, found.backups) == ("nas:/srv/a, b", ("02:00", "14:00"), 14)


def test_ssh_between_the_nodes_uses_the_port_that_ansible_uses(tmp_path: Path) -> None:
    """The host key is looked up by the name under which it is stored."""
    tasks = yaml.safe_load((ROLE / "tasks/ssh.yml").read_text())
    text = next(task["ansible.builtin.copy"]["content"] for task in tasks if "ansible.builtin.copy" in task)
    template = jinja2.Environment(trim_blocks=True, autoescape=False).from_string(text)
    variables: dict[str, Any] = {"kisscluster_peer": "node2", "kisscluster_peer_addresses": ["192.0.2.12", "10.0.0.2"]}
    for node2, expected in ({"ansible_port": 2222}, {"port 2222", "hostkeyalias node2"}), ({}, {"port 22"}):
        file = tmp_path / "config"
        file.write_text(template.render(variables | {"hostvars": {"node2": node2}}).replace("localuser root", ""))
        for host in ("node2", "10.0.0.2"):
            found = subprocess.run(["ssh", "-GF", file, host], capture_output=True, text=True, check=True).stdout
            assert {line for line in found.splitlines() if line.startswith(("port ", "hostkeyalias "))} == expected


TYPED = """\
port = 5400
interval = 0.25
deadtime = 4
\tsettle\t= "60"  # a slow switch
failback = manual
failback_after = 60
reserve = 1024
pause = 2.5
fence_timeout = 12.5
hardware = 4
backup = "backup@nas:/srv/a, b"
backup_at = 03:00, 14:00  # twice
backups = 30
backup_keep = 8 weeks, 1 Year"""


@pytest.mark.long
@pytest.mark.parametrize("lines", [TYPED, "backup = no", "backup = /srv/backup", "backups = 30", "backup_at = 03:00",
                                   "backup_keep = 3 months"])
@pytest.mark.parametrize("fence", [
    'fence = "ipmi off"', "\tfence\t= ipmi -P secret#1 off  # the board", 'fence = """\n  a=1\n  [ -n $a ]"""',
    "fence = ipmi --user=''", """fence = "'a b' off\""""])
def test_installation_keeps_settings_that_were_edited_by_hand(tmp_path: Path, lines: str, fence: str) -> None:
    """Also a missing line: without fence_timeout a fence command must succeed, and hardware is 1 without its line."""
    file = tmp_path / "kisscluster.conf"
    file.write_text(FILE.format(lines=lines, fence=fence))
    before = load(str(file), mine="node1")
    assert written(tmp_path, before=file.read_text()) == before
    first = file.read_text()
    written(tmp_path, before=first)
    assert file.read_text() == first, "a second run changes nothing"


def test_inventory_overrides_settings_that_were_edited_by_hand(tmp_path: Path) -> None:
    """Also with a value that is the default."""
    before = FILE.format(lines=TYPED, fence="fence = ipmi off")
    found = written(tmp_path, "", before, kisscluster_backups=14, kisscluster_settle=30, kisscluster_backup=False)
    assert (found.backups, found.settle, found.backup, found.peer.fence) == (14, 30, "no", "")
    assert (found.backup_at, found.reserve) == (("03:00", "14:00"), 1024)


@pytest.mark.parametrize("before", ["", (ROOT / "etc/kisscluster/kisscluster.conf").read_text()], ids=["no", "deb"])
def test_installation_of_a_new_pair_writes_the_default_settings(tmp_path: Path, before: str) -> None:
    found = written(tmp_path, before=before)
    (tmp_path / "kisscluster.conf").write_text(FILE.format(lines="hardware = 5", fence=""))
    assert found == load(found.file, mine="node1")


@pytest.mark.parametrize("fence", ["", "fence = ipmi off"])
@pytest.mark.parametrize("timeout", [None, 0, 30])
def test_installation_keeps_the_pairs_fence_timeout_and_adds_none(
        tmp_path: Path, fence: str, timeout: int | None) -> None:
    before = FILE.format(lines="" if timeout is None else f"fence_timeout = {timeout}", fence=fence)
    assert written(tmp_path, before=before).fence_timeout == timeout


def test_installation_refuses_a_misspelt_key_in_the_existing_configuration_instead_of_dropping_it(
        tmp_path: Path) -> None:
    with pytest.raises(Failure, match="key bakup"):
        written(tmp_path, before=FILE.format(lines="bakup = /srv/backup", fence=""))


def test_installation_writes_battery_delay_and_keeps_an_existing_value(tmp_path: Path) -> None:
    assert written(tmp_path, kisscluster_battery_delay=0).battery_delay == 0
    assert written(tmp_path, before=FILE.format(lines="battery_delay = 30", fence="")).battery_delay == 30


def test_installation_writes_hang_timeout_and_keeps_an_existing_value(tmp_path: Path) -> None:
    """The default gets no line, so that an existing file stays as it is."""
    assert written(tmp_path).hang_timeout == 120
    assert "hang_timeout" not in (tmp_path / "kisscluster.conf").read_text()
    assert written(tmp_path, kisscluster_hang_timeout=0).hang_timeout == 0
    assert written(tmp_path, before=FILE.format(lines="hang_timeout = 300", fence="")).hang_timeout == 300
    with pytest.raises(Failure, match="key hang_timeout, value .*10.*: expected seconds from 30 to 86400, or 0"):
        written(tmp_path, kisscluster_hang_timeout=10)


def test_installation_writes_keeps_or_removes_the_setting_accept_overcommit(tmp_path: Path) -> None:
    """The default gets no line, so that an existing file stays as it is."""
    before = FILE.format(lines="accept_overcommit = yes", fence="")
    assert written(tmp_path, kisscluster_accept_overcommit=True).accept_overcommit == "yes"
    assert written(tmp_path, before=before).accept_overcommit == "yes"
    written(tmp_path, before=before, kisscluster_accept_overcommit=False)
    assert "overcommit" not in (tmp_path / "kisscluster.conf").read_text()
    written(tmp_path)
    assert "overcommit" not in (tmp_path / "kisscluster.conf").read_text()


def test_installation_writes_keeps_or_removes_the_power_on_command(tmp_path: Path) -> None:
    """Without a command there is no line, so that an existing file stays as it is."""
    command = """ipmi -P 'secret#1' "on", now"""
    assert written(tmp_path, kisscluster_power_on=command).peer.power_on == command
    before = FILE.format(lines="", fence="power_on = ipmi -P secret#1 on  # the board")
    assert written(tmp_path, before=before).peer.power_on == "ipmi -P secret#1 on"
    written(tmp_path, before=before, kisscluster_power_on="")
    assert "power_on" not in (tmp_path / "kisscluster.conf").read_text()


def test_installed_secret_has_file_permissions_that_kc_heartbeat_accepts(tmp_path: Path) -> None:
    tasks = yaml.safe_load((ROOT / "ansible/roles/kisscluster/tasks/configure.yml").read_text())
    [copy] = [task["ansible.builtin.copy"] for task in tasks if task["name"] == "Install the secret on both nodes"]
    (tmp_path / "secret").write_text("0" * 64)
    (tmp_path / "secret").chmod(int(copy["mode"], 8))
    assert read_secret(str(tmp_path / "secret")) == b"0" * 64


def test_installation_gives_root_a_default_ssh_key_and_keeps_an_existing_one() -> None:
    """ssh-copy-id in docs/backup.md needs one."""
    made = {}
    for task in yaml.safe_load((ROOT / "ansible/roles/kisscluster/tasks/ssh.yml").read_text()):
        words = shlex.split(task.get("ansible.builtin.command", ""))
        if words[:1] == ["ssh-keygen"]:
            made[words[words.index("-f") + 1]] = task["args"]["creates"]
    defaults = [key for key in made if key.startswith("/root/.ssh/id_")]
    assert defaults and all(made[key] == key for key in defaults), made


LVM_PLAY = """\
- hosts: all
  gather_facts: false
  vars_files: [{role}/vars/main.yml]
  environment: {{PATH: "{folder}:/usr/bin:/bin", SIZE: "{{{{ size }}}}"}}
  tasks: [import_tasks: {role}/tasks/check_lvm.yml]
"""


@pytest.mark.hours
@pytest.mark.parametrize(("size", "status"), [(512, 0), (4096, 2)])
def test_installation_refuses_nodes_whose_disks_have_different_sector_sizes(
        tmp_path: Path, size: int, status: int) -> None:
    """The role checks the disks of both nodes before it changes anything. LVM and lsblk are stubs."""
    for program, script in (("vgs", "echo '  vg0 /dev/sdb'"), ("lsblk", "echo $SIZE")):
        (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / program).chmod(0o755)
    (tmp_path / "hosts").write_text(f"node1 size=512\nnode2 size={size}\n")
    (tmp_path / "play.yml").write_text(LVM_PLAY.format(role=ROOT / "ansible/roles/kisscluster", folder=tmp_path))
    options = ["-i", "hosts", "-c", "local", "-e", LVM_VARIABLES, "-e", "ansible_python_interpreter=/usr/bin/python3"]
    done = subprocess.run([tool("ansible-playbook"), *options, "play.yml"], cwd=tmp_path, capture_output=True,
                          text=True, stdin=subprocess.DEVNULL,
                          env=os.environ | {"HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})
    assert done.returncode == status, done.stdout + done.stderr
    assert ("512 bytes on node1, 4096 bytes on node2." in done.stdout) == bool(status)


@pytest.mark.parametrize(("password", "on_node", "refused"), [
    (83, {}, True), (None, {}, True), ("0123", {}, False), (83, {"content": "ODMK"}, False)])
def test_backup_password_that_is_no_text_is_refused_unless_a_node_has_one(
        password: object, on_node: dict[str, str], refused: bool) -> None:
    block = yaml.safe_load((ROLE / "tasks/backup.yml").read_text())[1]["block"]
    (task,) = [task for task in block if "not text" in task["name"]]
    environment = jinja2.Environment()
    environment.filters["extract"] = lambda *_: on_node
    variables = {"kisscluster_backup_password": password, "kisscluster_installed": ["node1"]}
    assert all(environment.compile_expression(condition)(variables) for condition in task["when"]) == refused


def test_installation_writes_words_in_lower_case(tmp_path: Path) -> None:
    """The last release reads no other."""
    written(tmp_path, kisscluster_failback="Manual", kisscluster_backup="No")
    assert {"failback = manual", 'backup   = "no"'} <= set((tmp_path / "kisscluster.conf").read_text().splitlines())


def test_each_use_of_a_word_from_the_inventory_ignores_its_case() -> None:
    words = "|".join([*yaml.safe_load((ROLE / "vars/main.yml").read_text())["kisscluster_words"], "upgrade_reboot"])
    use = re.compile(rf"\b({words})\b(?![:=]| to tcg)(?!( \| default\('auto'\))? \| lower)")
    files = [file for part in ("tasks", "vars", "templates") for file in ROLE.parent.glob(f"*/{part}/*")]
    assert not [line for file in files for line in file.read_text().splitlines() if use.search(line)]


WORDS_PLAY = """\
- hosts: all
  gather_facts: false
  vars_files: [{role}/defaults/main.yml, {role}/vars/main.yml]
  tasks: [import_tasks: {role}/tasks/check_words.yml]
"""


@pytest.mark.long
@pytest.mark.parametrize(("word", "status"), [("TCG", 0), ("xen", 2)])
def test_installation_refuses_only_an_unknown_word(tmp_path: Path, word: str, status: int) -> None:
    (tmp_path / "play.yml").write_text(WORDS_PLAY.format(role=ROLE))
    options = ["-i", "node1,", "-c", "local", "-e", f"kisscluster_accel={word} kisscluster_network=Leave"]
    done = subprocess.run([tool("ansible-playbook"), *options, "play.yml"], cwd=tmp_path, capture_output=True,
                          text=True, stdin=subprocess.DEVNULL,
                          env=os.environ | {"HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})
    assert done.returncode == status, done.stdout + done.stderr
    assert ("kisscluster_accel is xen: expected one of kvm, tcg" in done.stdout) == bool(status)

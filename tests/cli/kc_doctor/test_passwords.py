"""kc-doctor names a password that every user can read, and does not print it."""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.cli.doctor_node import DoctorNode
from tests.lint.project import ROOT, text

pytestmark = pytest.mark.long

BOARD = "/etc/kisscluster/passwords/board"


@pytest.fixture
def doctor() -> Iterator[DoctorNode]:
    """pytest's own folders are closed to other users."""
    before = os.umask(0o022)
    with TemporaryDirectory(dir="/tmp") as base:
        os.chmod(base, 0o755)
        yield DoctorNode(Path(base))
    os.umask(before)


def named(doctor: DoctorNode) -> list[str]:
    done = doctor.call("kc-doctor")
    assert "Xk29" not in done.stdout + done.stderr and done.returncode in (0, 1)
    return re.findall(r"every user can read .*? /\S*/([^;\[\n]*\w)", done.stdout)


def set_command(doctor: DoctorNode, command: str, key: str = "fence") -> int:
    """Return the number of the command's last line."""
    before = (doctor.etc / "kisscluster.conf").read_text().partition('fence = ""')[0]
    doctor.edit("kisscluster.conf", 'fence = ""', f"{key} = '''{command} '''")
    return (before + command).count("\n") + 1


@pytest.mark.parametrize("command", [
    "ipmitool -U kc -P Xk29 power off", 'i="ipmitool"\n$i -PXk29 power off', "IPMI_PASSWORD='Xk29' ipmitool -E",
    f'ipmitool -P "$(cat {BOARD})"', "fence_ipmilan -l kc -p Xk29", "fence_apc --password=Xk29", "sshpass -p Xk29 ssh",
    "curl -fsu kc:Xk29 http://strip/off", "curl http://kc:Xk29@strip/off", "curl 'http://strip/?pw=Xk29'",
    "curl -H 'Authorization: Bearer Xk29' strip", "snmpset -v1 -c Xk29 strip"])
def test_password_in_a_fence_command_is_named_with_its_line(doctor: DoctorNode, command: str) -> None:
    line = set_command(doctor, command)
    assert named(doctor) == [f"kisscluster.conf, line {line}"]


@pytest.mark.parametrize("command", [
    f"IPMI_PASSWORD=$(cat {BOARD}) ipmitool -E -p 623", f"fence_ipmilan -P --password-script='cat {BOARD}'",
    "ssh -p 2222 kc@strip off", f"curl -K {BOARD} http://strip:8080/off@1"])
def test_command_without_a_password_is_not_named(doctor: DoctorNode, command: str) -> None:
    set_command(doctor, command)
    assert named(doctor) == []


@pytest.mark.parametrize(("extra", "is_named"), [
    ("""-object '{"qom-type":"secret","id":"s","data":"Xk29"}'""", True),
    ("""-blockdev '{"driver": "iscsi", "password": "Xk29"}'""", True), ("-drive file=iscsi://kc%Xk29@nas/a/1", True),
    ("""-object '{"qom-type":"secret","id":"s","data":"***"}'""", False), ("-drive file=iscsi://kc%***@nas/a/1", False),
    ("""-blockdev '{"driver":"iscsi","password-secret":"s"}'""", False),
    ("""curl -d '{"data": "alarm", "password": "%s"}' chat""", False)])
def test_password_in_qemus_json_or_in_an_iscsi_address_is_named(doctor: DoctorNode, extra: str, is_named: bool) -> None:
    (doctor.etc / "kisscluster.conf.bak").write_text(f"extra = {extra}\n")
    assert named(doctor) == (["kisscluster.conf.bak, line 1"] if is_named else [])


def test_editors_copy_and_a_fence_agents_public_file_are_named(doctor: DoctorNode) -> None:
    (doctor.etc / "kisscluster.conf.bak").write_text("fence = ipmitool -P Xk29\n")
    doctor.put("etc/board", "Xk29")
    set_command(doctor, "fence_ipmilan --password-script='cat /etc/board'")
    assert sorted(named(doctor)) == ["board", "kisscluster.conf.bak, line 1"]


def test_shipped_hooks_and_the_manuals_examples_have_no_public_password(doctor: DoctorNode) -> None:
    hooks = shutil.copytree(ROOT / "etc/kisscluster/notify.d", doctor.etc / "notify.d", dirs_exist_ok=True)
    shutil.copy(ROOT / "etc/kisscluster/kisscluster.conf", hooks)
    for page in ("fencing.md", "monitoring.md", "power.md", "guests.md"):
        (hooks / page).write_text("\n".join(re.findall(r"(?m)^ {4}.*", text(f"docs/{page}"))))
    assert named(doctor) == []


@pytest.mark.parametrize(("file", "line"), [
    ("kisscluster.conf", "# backup = restic:rest:https://kc:Xk29@nas/pair"),
    ("vm/web1.conf", 'extra = "-object secret,id=vnc,data=Xk29"'),
    ("definitions/defaults.yml", "backup: restic:rest:https://kc:a/Xk29@nas/pair"),
    ("notify.d/webhook", "curl --json @- https://chat.example.org/hooks/Xk29")])
def test_password_in_another_public_file_is_named(doctor: DoctorNode, file: str, line: str) -> None:
    path = doctor.etc / file
    path.parent.mkdir(exist_ok=True)
    path.touch()
    path.write_text(f"{line}\n{path.read_text()}")
    assert named(doctor) == [f"{path.name}, line 1"]


def test_password_file_and_script_are_named_until_they_or_their_folders_are_closed(doctor: DoctorNode) -> None:
    set_command(doctor, f"ipmitool -f {BOARD} power on || /usr/local/bin/on", "power_on")
    doctor.put(BOARD[1:], "Xk29")
    doctor.put("usr/local/bin/on", "#!/bin/sh\nPASSWORD=Xk29 strip on")
    assert named(doctor) == ["board", "on, line 2"]
    (doctor.base / f"root{BOARD}").parent.chmod(0o700)
    (doctor.base / "root/usr/local/bin/on").chmod(0o700)
    doctor.expect(0)

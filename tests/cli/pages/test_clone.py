"""The recipe for a clone in docs/guests.md. A folder stands in for the guest's disk."""

import re
import shlex
import subprocess
from pathlib import Path

import yaml

from kisscluster.backup.store import saved_definition
from kisscluster.base.config import Vm
from tests.cli.node import FakeNode, put
from tests.lab.build import CHECKOUT
from tests.unit.configure.planned import confs, planned

MAIL = Vm(name="mail", node="node1", memory=2048, cpus=2, bridge=("br0",), mac=("52:54:00:ab:34:56",), order=50,
          stop_timeout=120.0, disk="scsi", accel="kvm", vnc="socket", clock="utc", extra="",
          identity="4dea22b3-1d52-48f3-a516-782e98ab3fa0")
# It runs the guest's scripts in that folder. tests/container has the real virt-sysprep.
SYSPREP = """#!/bin/sh
[ "$1 $2 $3" = "-a disk0.qcow2 --operations" ] || exit 2
case ,$4, in *,ssh-hostkeys,*) rm disk0.qcow2/ssh/*_host_*; esac
case ,$4, in *,machine-id,*) : > disk0.qcow2/machine-id; esac
case ,$4, in *,customize,*) ;; *) exit 2; esac
for word; do
    [ "$option" != --run-command ] || printf '%s' "$word" | sed "s:/etc:$PWD/disk0.qcow2:g" | sh || exit
    option=$word
done
"""
FILES = {
    "interfaces": "address 192.0.2.20/24\ngateway 192.0.2.200\n",
    "hosts": "192.0.2.20 mail\n192.0.2.2 dns\n1.192.0.2.201 no\n",
    "of the desktop": "address1=192.0.2.20/24,192.0.2.200\n",
    "netplan/50-cloud-init.yaml": 'macaddress: "52:54:00:ab:34:56"\n',
    "cloud-init-eth0.nmconnection": "mac-address=52:54:00:AB:34:56\n",
    "machine-id": "that of mail",
    "ssh/ssh_host_rsa_key": "that of mail",
}
CLONED = {
    "interfaces": "address 192.0.2.21/24\ngateway 192.0.2.200\n",
    "hosts": "192.0.2.21 mail\n192.0.2.2 dns\n1.192.0.2.201 no\n",
    "of the desktop": "address1=192.0.2.21/24,192.0.2.200\n",
    "netplan/50-cloud-init.yaml": 'macaddress: "02:00:00:00:00:21"\n',
    "cloud-init-eth0.nmconnection": "mac-address=02:00:00:00:00:21\n",
    "machine-id": "",
}
DEFINITIONS = "etc/kisscluster/definitions/vm"
DAY = "mail_2026-12-21_020000"


def page_commands(section: str) -> str:
    """The first indented block of that section."""
    text = (CHECKOUT / "docs/guests.md").read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    return str(re.findall(r"(?:^ {4}.*\n)+", text, re.M)[0])


def back_up(folder: Path) -> None:
    for name, text in FILES.items():
        file = folder / "disk0.qcow2" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    (folder / "mail.yml").write_text(
        saved_definition.for_backup(MAIL, "2026-12-21 02:00", str(folder), [20 << 30], {"import": ["disk0.qcow2"]}))


def files(folder: Path) -> dict[str, str]:
    disk = folder / "disk0.qcow2"
    return {str(file.relative_to(disk)): file.read_text() for file in disk.rglob("*") if file.is_file()}


def run_recipe(tmp_path: Path, lines: str) -> bool:
    """Return True if the clone was created and started."""
    log = tmp_path / "called"
    logs_call = f'#!/bin/sh\necho "$(basename "$0") $*" >> {log}\n'
    programs = {"kc-backup": '#!/bin/sh\ntest "$1" = mail\n', "virt-sysprep": SYSPREP, "ssh-keygen": "#!/bin/sh\n",
                "kc-restore": logs_call, "kc-configure": logs_call, "kc-vm-start": logs_call}
    node = FakeNode(tmp_path / "node")
    put(node.etc / "vm/mail.conf", f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\nmac = {MAIL.mac[0]}")
    programs["kc-list"] = f'#!/bin/sh\nexec {shlex.join(node.argv("kc-list"))} "$@"\n'
    for made in ("bin", "srv/images", DEFINITIONS):
        (tmp_path / made).mkdir(parents=True, exist_ok=True)
    for name, text in programs.items():
        (tmp_path / "bin" / name).write_text(text)
        (tmp_path / "bin" / name).chmod(0o755)
    here = re.sub("/(srv|etc/kisscluster)/", lambda found: f"{tmp_path}{found[0]}", lines)
    variables = node.environment() | {"PATH": f"{tmp_path}/bin:/usr/bin:/bin"}
    subprocess.run(["bash", "-c", here], check=False, env=variables)
    called = log.read_text().splitlines() if log.exists() else []
    assert called in ([], ["kc-restore . --as mail2", "kc-configure mail2", "kc-vm-start mail2"])
    return bool(called)


def test_clone_recipe_gives_the_clone_its_own_address_keys_and_identity(tmp_path: Path) -> None:
    folder = tmp_path / "srv/images" / DAY
    back_up(folder)
    assert run_recipe(tmp_path, page_commands("Clone")) and files(folder) == CLONED
    backup = saved_definition.read("mail.yml", "mail", (folder / "mail.yml").read_text())
    found = yaml.safe_load(saved_definition.definition(backup, "it", "node1", ["node1"], second=True))
    assert not {"mac", "identity", "import"} & set(found) and found["disks"] == ["20G"]
    added = yaml.safe_load((tmp_path / DEFINITIONS / "mail2.yml").read_text())
    assert "mac = 02:00:00:00:00:21" in confs(planned({"mail2": found | added}))["mail2"]


def test_clone_recipe_stops_if_the_old_address_is_not_found(tmp_path: Path) -> None:
    """The clone would start with the address of the original."""
    back_up(tmp_path / "srv/images" / DAY)
    assert not run_recipe(tmp_path, page_commands("Clone").replace("192.0.2.20", "198.51.100.20"))


def test_clone_recipe_works_without_the_address_line_for_a_dhcp_guest(tmp_path: Path) -> None:
    back_up(tmp_path / "srv/images" / DAY)
    assert run_recipe(tmp_path, re.sub(".* sed .*\n", "", page_commands("Clone"), count=1))

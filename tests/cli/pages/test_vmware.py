"""The commands of docs/vmware.md. The ESXi host is a folder."""

import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.node import BIN
from tests.cli.pages.vmware_page import page_commands
from tests.lab.build import CHECKOUT
from tests.lab.converted_guest import VMX
from tests.unit.importing.samples import OVF, archive

pytestmark = pytest.mark.needs("libraries", "qemu-img")

PRELUDE = 'scp() { cp -r "there/${2##*/}" "$3"; }; kc-configure() { :; }; kc-vm-stop() { :; }; kc-vm-start() { :; }\n'


def run_commands(folder: Path, commands: str) -> dict[str, Any]:
    (folder / "vm").mkdir(exist_ok=True)
    done = subprocess.run(["bash", "-ec", PRELUDE + commands.replace("/srv/images", str(folder))], cwd=folder,
                          text=True, capture_output=True, env={"PATH": f"{BIN}:/usr/bin:/bin", "KC_ROOT": str(folder)})
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = yaml.safe_load((folder / "vm/shop.yml").read_text())
    return found


def create(image: Path, size: str, *options: str) -> None:
    subprocess.run(["qemu-img", "create", "-qf", "vmdk", *options, image, size], check=True)


def test_documented_import_keeps_vmwares_disk_controller_and_network_card_and_can_change_to_virtio(
        tmp_path: Path) -> None:
    (tmp_path / "there/shop").mkdir(parents=True)
    (tmp_path / "there/shop/shop.vmx").write_text(VMX)
    create(tmp_path / "there/shop/shop.vmdk", "3M", "-o", "subformat=monolithicFlat")
    found = run_commands(tmp_path, page_commands("As it is"))
    wanted = {"bridge": "br0", "disk": "pvscsi", "nic": "vmxnet3", "slot": [192], "disks": ["3M"],
              "import": [f"{tmp_path}/shop/shop.vmdk"]}
    assert {key: found[key] for key in wanted} == wanted
    assert "copies up to 3 MiB" in (tmp_path / "vm/shop.yml").read_text()
    changed = run_commands(tmp_path, page_commands("Change to virtio"))
    assert changed == {key: found[key] for key in found.keys() - {"disk", "nic"}}


@pytest.mark.parametrize("static", [False, True], ids=["generated MAC", "static MAC"])
def test_documented_import_after_virt_v2v_keeps_the_mac_and_uuid(tmp_path: Path, static: bool) -> None:
    """The sample is what virt-v2v 2.6 wrote for this .vmx; container/test_import_virt_v2v.py runs the real program.

    virt-v2v reads only generatedAddress, so it writes no <mac> for a static address.
    """
    (tmp_path / "shop").mkdir()
    vmx, xml = VMX, (CHECKOUT / "tests/samples/virt-v2v.xml").read_text()
    if static:
        vmx = vmx.replace('"generated"', '"static"').replace("generatedAddress", "address")
        xml = re.sub("<mac .*", "", xml)
    (tmp_path / "shop/shop.vmx").write_text(vmx)
    (tmp_path / "shop/shop.xml").write_text(xml.replace("/srv/images", str(tmp_path)))
    commands = "virt-v2v() { qemu-img create -qf qcow2 shop/shop-sda 1G; }\n" + page_commands("Converted by virt-v2v")
    assert run_commands(tmp_path, commands) == {
        "memory": 512, "cpus": 1, "bridge": "br0", "mac": ["00:0c:29:0c:5b:e3"], "slot": [192], "vnc": "socket",
        "identity": "6a1f4d56-7c30-9b42-8e15-d2a4770c5be3", "disk": "virtio", "disks": ["1G"],
        "import": [{"file": f"{tmp_path}/shop/shop-sda", "format": "qcow2"}]}
    text = (tmp_path / "vm/shop.yml").read_text()
    assert text.count("\nmac:") == 1 and "MAC address" not in text


def test_documented_import_of_an_ova_finds_its_disks(tmp_path: Path) -> None:
    (tmp_path / "shop").mkdir()
    content = archive({"shop.ovf": OVF.replace("bridged", "VM Network").encode(), "books-disk1.vmdk": b"1",
                       "books-disk2.vmdk": b"2"})
    (tmp_path / "shop/shop.ova").write_bytes(content)
    found = run_commands(tmp_path, page_commands("From an .ova or .ovf"))
    assert found["bridge"] == "br0" and [Path(image).read_bytes() for image in found["import"]] == [b"1", b"2"]
    piped = subprocess.run([BIN / "kc-import", "-"], input=content, capture_output=True)
    assert (piped.returncode, piped.stdout) == (78, b"") and b"cannot be read from a pipe" in piped.stderr


@pytest.mark.skipif(not shutil.which("pwsh"), reason="needs PowerShell, which Debian lacks")
def test_documented_powershell_script_describes_a_hyper_v_guest_or_refuses_it(tmp_path: Path) -> None:
    def printed(state: str, *paths: str) -> str:
        commands = (CHECKOUT / "docs/vmware.md").read_text().split("```powershell\n")[1].split("```")[0]
        guest = f"$state = '{state}'; $paths = {', '.join(map(repr, paths))}\n"
        host = (CHECKOUT / "tests/samples/hyperv.ps1").read_text()
        (tmp_path / "a.ps1").write_text(f'{guest}{host}try {{\n{commands}}} catch {{ "stopped: $_" }}\n')
        command = ["env", "POWERSHELL_TELEMETRY_OPTOUT=1", "pwsh", "-NoProfile", str(tmp_path / "a.ps1")]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    found = yaml.safe_load(printed("Off", "/v/a.vhdx"))
    assert found["bridge"] == ['network=Lan "a",tag=20', "network=b", "network=c,tag=1,trunks=2-5"]
    assert (found["disks"], found["import"]) == (["4096M"], ["/srv/images/shop/a.vhdx"])
    assert printed("Off", "/v/b.vhdx", "/v/a_1.avhdx").startswith("stopped: /v/a_1.avhdx holds only the changes to")
    assert printed("Off", "/v/a.vhdx", "/w/a.vhdx").startswith("stopped: Two disks have the same file name")
    assert printed("Off", "Disk 0").startswith("stopped: Disk 0 is a physical disk")
    assert printed("Saved", "/v/a.vhdx").startswith("stopped: The guest is Saved")

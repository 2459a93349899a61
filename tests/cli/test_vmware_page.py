"""The lines of docs/vmware.md as they are typed. The ESXi host is a folder."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.cli.node import BIN
from tests.lab.build import CHECKOUT
from tests.lab.converted_guest import VMX
from tests.unit.importing.samples import OVF, archive

yaml: Any = pytest.importorskip("yaml")  # what Ansible reads definitions with
PRELUDE = 'scp() { cp -r "there/${2##*/}" "$3"; }; kc-configure() { :; }; kc-vm-stop() { :; }; kc-vm-start() { :; }\n'


def lines(section: str) -> str:
    """What is typed there: the indented lines but those that only show a file."""
    page = (CHECKOUT / "docs/vmware.md").read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    return "".join(f"{line}\n" for line in re.findall(r"^ {4}(.*)", page, re.M) if not re.match(r"\w+: ", line))


def play(folder: Path, typed: str) -> dict[str, Any]:
    (folder / "vm").mkdir(exist_ok=True)
    done = subprocess.run(["bash", "-ec", PRELUDE + typed.replace("/srv/images", str(folder))], cwd=folder, text=True,
                          capture_output=True, env={"PATH": f"{BIN}:/usr/bin:/bin", "KC_ROOT": str(folder)})
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = yaml.safe_load((folder / "vm/shop.yml").read_text())
    return found


def create(image: Path, size: str, *options: str) -> None:
    subprocess.run(["qemu-img", "create", "-qf", "vmdk", *options, image, size], check=True)


def test_as_it_is_and_then_virtio(tmp_path: Path) -> None:
    (tmp_path / "there/shop").mkdir(parents=True)
    (tmp_path / "there/shop/shop.vmx").write_text(VMX)
    create(tmp_path / "there/shop/shop.vmdk", "3M", "-o", "subformat=monolithicFlat")
    found = play(tmp_path, lines("As it is"))
    wanted = {"bridge": "br0", "disk": "pvscsi", "nic": "vmxnet3", "slot": [192], "disks": ["3M"],
              "import": [f"{tmp_path}/shop/shop.vmdk"]}
    assert {key: found[key] for key in wanted} == wanted
    assert "copies up to 3 MiB" in (tmp_path / "vm/shop.yml").read_text()
    assert play(tmp_path, lines("Change to virtio")) == {key: found[key] for key in found.keys() - {"disk", "nic"}}


@pytest.mark.parametrize("static", [False, True], ids=["generated MAC", "static MAC"])
def test_converted_by_virt_v2v(tmp_path: Path, static: bool) -> None:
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
    typed = "virt-v2v() { qemu-img create -qf qcow2 shop/shop-sda 1G; }\n" + lines("Converted by virt-v2v")
    assert play(tmp_path, typed) == {
        "memory": 512, "cpus": 1, "bridge": "br0", "mac": ["00:0c:29:0c:5b:e3"], "slot": [192], "vnc": "socket",
        "identity": "6a1f4d56-7c30-9b42-8e15-d2a4770c5be3", "disk": "virtio", "disks": ["1G"],
        "import": [{"file": f"{tmp_path}/shop/shop-sda", "format": "qcow2"}]}
    text = (tmp_path / "vm/shop.yml").read_text()
    assert text.count("\nmac:") == 1 and "MAC address" not in text


def test_an_ova(tmp_path: Path) -> None:
    (tmp_path / "shop").mkdir()
    content = archive({"shop.ovf": OVF.replace("bridged", "VM Network").encode(), "books-disk1.vmdk": b"1",
                       "books-disk2.vmdk": b"2"})
    (tmp_path / "shop/shop.ova").write_bytes(content)
    found = play(tmp_path, lines("From an .ova or .ovf"))
    assert found["bridge"] == "br0" and [Path(image).read_bytes() for image in found["import"]] == [b"1", b"2"]
    piped = subprocess.run([BIN / "kc-import", "-"], input=content, capture_output=True)
    assert (piped.returncode, piped.stdout) == (78, b"") and b"cannot be read from a pipe" in piped.stderr


@pytest.mark.skipif(not shutil.which("pwsh"), reason="needs PowerShell, which Debian lacks")
def test_from_hyper_v(tmp_path: Path) -> None:
    def printed(state: str, *paths: str) -> str:
        typed = (CHECKOUT / "docs/vmware.md").read_text().split("```powershell\n")[1].split("```")[0]
        guest = f"$state = '{state}'; $paths = {', '.join(map(repr, paths))}\n"
        host = (CHECKOUT / "tests/samples/hyperv.ps1").read_text()
        (tmp_path / "a.ps1").write_text(f'{guest}{host}try {{\n{typed}}} catch {{ "stopped: $_" }}\n')
        command = ["env", "POWERSHELL_TELEMETRY_OPTOUT=1", "pwsh", "-NoProfile", str(tmp_path / "a.ps1")]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    found = yaml.safe_load(printed("Off", "/v/a.vhdx"))
    assert found["bridge"] == ['network=Lan "a",tag=20', "network=b", "network=c,tag=1,trunks=2-5"]
    assert (found["disks"], found["import"]) == (["4096M"], ["/srv/images/shop/a.vhdx"])
    assert printed("Off", "/v/b.vhdx", "/v/a_1.avhdx").startswith("stopped: /v/a_1.avhdx holds only the changes to")
    assert printed("Off", "/v/a.vhdx", "/w/a.vhdx").startswith("stopped: Two disks have the same file name")
    assert printed("Off", "Disk 0").startswith("stopped: Disk 0 is a physical disk")
    assert printed("Saved", "/v/a.vhdx").startswith("stopped: The guest is Saved")

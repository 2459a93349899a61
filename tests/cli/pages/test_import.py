"""The commands of docs/import.md, with a fake Proxmox or libvirt host."""

import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.node import BIN
from tests.cli.pages.import_page import OLD_HOST_STUBS, page_commands
from tests.lab.build import CHECKOUT as ROOT
from tests.unit.configure.planned import definition_errors

pytestmark = pytest.mark.needs("libraries")


def run_section(tmp_path: Path, section: str, how: str = "-ec", **places: str) -> dict[str, Any]:
    """Run a section's commands, and return the definition. `places` maps the page's paths to local folders."""
    there, here = tmp_path / "there", tmp_path / "here"
    for folder in (there, here / "vm", tmp_path / "bin"):
        folder.mkdir(parents=True, exist_ok=True)
    for name, text in OLD_HOST_STUBS.items():
        program = tmp_path / "bin" / name
        program.write_text(f"#!/bin/sh\n{text.replace('THERE', str(there))}\n")
        program.chmod(0o755)
    script = page_commands(section)
    for path, place in places.items():
        script = script.replace(path, place)
    done = subprocess.run(["bash", how, script], cwd=here, capture_output=True, text=True, check=False,
                          env={"PATH": f"{tmp_path}/bin:{BIN}:/usr/bin:/bin", "KC_ROOT": str(tmp_path)})
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = yaml.safe_load((here / "vm/shop.yml").read_text())
    return found


def is_accepted(found: dict[str, Any]) -> bool:
    """Would kc-configure create that guest?"""
    return not definition_errors(found)


def test_documented_import_from_proxmox_gives_a_valid_definition(tmp_path: Path) -> None:
    there, images = tmp_path / "there", tmp_path / "images"
    there.mkdir()
    (there / "100.conf").write_text((ROOT / "tests/samples/proxmox.conf").read_text())
    for number in range(3):
        (there / f"vm-100-disk-{number}").write_bytes(bytes([number]) * 5000)
    places = {"/etc/pve/qemu-server": str(there), "/srv/images": str(images)}
    found = run_section(tmp_path, "From Proxmox", **places)
    assert is_accepted(found) and found["bridge"] == "br0" and found["disks"] == ["32G"]
    for key, number in (("nvram", 0), ("import", 1), ("tpm_state", 2)):
        file = found[key][0] if key == "import" else found[key]
        assert Path(file).read_bytes() == bytes([number]) * 5000
    (there / "vm-100-disk-1").unlink()
    found = run_section(tmp_path, "From Proxmox", "-c", **places)
    assert found["import"] == ["local-lvm:vm-100-disk-1"] and not is_accepted(found), "no empty disk instead"


def test_documented_import_from_libvirt_gives_a_valid_definition(tmp_path: Path) -> None:
    there, images, nvram = tmp_path / "there", tmp_path / "images", tmp_path / "nvram"
    for folder in (there, images, nvram):
        folder.mkdir()
    (there / "shop_VARS.fd").write_bytes(b"variables")
    subprocess.run(["qemu-img", "create", "-qf", "qcow2", there / "shop.qcow2", "3G"], check=True)
    (there / "shop.xml").write_text((ROOT / "tests/samples/libvirt.xml").read_text()
                                    .replace("/var/lib/libvirt/images/web 01.qcow2", f"{images}/shop.qcow2"))
    places = {"oldhost:/var/lib/libvirt/images": f"oldhost:{there}",
              "oldhost:/var/lib/libvirt/qemu/nvram": f"oldhost:{there}",
              "/var/lib/libvirt/images": str(images), "/var/lib/libvirt/qemu/nvram": str(nvram)}
    found = run_section(tmp_path, "From libvirt", **places)
    assert is_accepted(found) and (found["import"], found["disks"]) == ([f"{images}/shop.qcow2"], ["3G"])
    assert (nvram / "shop_VARS.fd").read_bytes() == b"variables"
    (there / "shop.qcow2").unlink()
    (tmp_path / "here/vm/shop.yml").unlink()
    with pytest.raises(FileNotFoundError, match="shop.yml"):  # without its image there is no definition
        run_section(tmp_path, "From libvirt", "-c", **places)


def test_documented_preparation_for_an_import_pins_interface_names_and_disables_cloud_init(tmp_path: Path) -> None:
    for name in ("ens18", "eth1", "lo"):
        (tmp_path / f"net/{name}").mkdir(parents=True)
        (tmp_path / f"net/{name}/address").write_text(f"02:00:00:00:00:{len(name):02}\n")
    for folder in ("network", "cloud"):
        (tmp_path / folder).mkdir()
    script = page_commands("In the guest, before its last shutdown there").replace("/sys/class/net", f"{tmp_path}/net")
    script = script.replace("/etc/systemd/network", f"{tmp_path}/network").replace("/etc/cloud", f"{tmp_path}/cloud")
    subprocess.run(["bash", "-ec", f"apt() {{ :; }}; update-initramfs() {{ :; }}\n{script}"], check=True)
    assert {file.name: file.read_text() for file in (tmp_path / "network").iterdir()} == {
        f"10-{name}.link": f"[Match]\nMACAddress=02:00:00:00:00:{len(name):02}\n[Link]\nName={name}\n"
        for name in ("ens18", "eth1")}
    assert (tmp_path / "cloud/cloud-init.disabled").exists()

"""kc-import names the files that a disk image needs and this machine lacks."""

import subprocess
from pathlib import Path

import pytest

from tests.cli.node import FakeNode
from tests.unit.importing.samples import XML


def descriptor(folder: Path, name: str, parent: str = "", kind: str = "vmfs") -> None:
    """NAME.vmdk and its data file, as on ESXi."""
    hint = f'parentFileNameHint="{parent}"\n' if parent else ""
    (folder / f"{name}.vmdk").write_text(f'# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=1\ncreateType="{kind}"\n'
                                         f'{hint}RW 2048 VMFS "{name}-data.vmdk"\n')
    (folder / f"{name}-data.vmdk").write_bytes(bytes(1 << 20))


def warnings(node: FakeNode, text: str) -> list[str]:
    """What kc-import prints on stderr for that guest. The definition has the same as comments."""
    file = node.base / "guest"
    file.write_text(text)
    done = node.call("kc-import", str(file))
    found = [line.removeprefix(f"kc-import: warning: {file}: ") for line in done.stderr.splitlines()]
    assert done.returncode == 0 and all(f"# {line}\n" in done.stdout for line in found), done
    return [line.replace(f"{node.base}/", "") for line in found]


def vmx(*names: str) -> str:
    return "memSize = 512\n" + "".join(f'sata0:{at}.fileName = "{name}.vmdk"\n' for at, name in enumerate(names))


def test_import_warns_of_vmware_disks_that_lack_files_or_map_a_raw_device(node: FakeNode) -> None:
    for name, parent in {"whole-2": "whole-1.vmdk", "whole-1": f"{node.base}/whole.vmdk", "whole": "",
                         "a-3": "a-2.vmdk", "a-2": "a  1.vmdk", "a": "", "b-1": "b.vmdk", "b": "",
                         "clone": "/vmfs/volumes/1/base.vmdk", "loop": "loop.vmdk"}.items():
        descriptor(node.base, name, parent)
    descriptor(node.base, "lun", kind="vmfsPassthroughRawDeviceMap")
    (node.base / "b-data.vmdk").unlink()
    assert warnings(node, vmx("whole-2", "a-3", "b-1", "clone", "loop", "lun")) == [
        "a-2.vmdk holds only the changes since a snapshot: copy a  1.vmdk into its folder, and run kc-import again",
        "b.vmdk lacks data: copy b-data.vmdk into its folder, and run kc-import again",
        "clone.vmdk needs /vmfs/volumes/1/base.vmdk from another folder: make one image of them on the old host with "
        "`vmkfstools -i`, and import that",
        "lun.vmdk maps a device of the old host (RDM), and holds no data: on ESXi, run `vmkfstools -i lun.vmdk -d thin "
        "copy-of-lun.vmdk`; copy the two new files, and enter the copy's path and size",
    ]


def test_import_names_a_vmware_disk_that_needs_a_file_in_another_folder(node: FakeNode) -> None:
    (node.base / "below").mkdir()
    for name, parent in {"a": "below/base.vmdk", "below/base": "", "b": r"C:\VMs\base.vmdk", "c": ""}.items():
        descriptor(node.base, name, parent)
    (node.base / "c-data.vmdk").unlink()
    (node.base / "c-data.vmdk").symlink_to("below/base-data.vmdk")
    assert [line.partition(" from another folder")[0] for line in warnings(node, vmx("a", "b", "c"))] == [
        "a.vmdk needs below/base.vmdk", r"b.vmdk needs C:\VMs\base.vmdk", "c.vmdk needs below/base-data.vmdk"]


@pytest.mark.parametrize("form", ["vmdk", "qcow2"])
def test_import_names_the_missing_image_in_a_chain_of_backing_files(node: FakeNode, form: str) -> None:
    for name, parent in (("base", ""), ("middle", "base"), ("later", "middle"), ("top", "later")):
        backing = ["-F", form, "-b", f"{parent}.{form}"] if parent else []
        subprocess.run(["qemu-img", "create", "-qf", form, *backing, f"{name}.{form}", "1M"], cwd=node.base, check=True)
    guest = XML.replace("/var/lib/libvirt/images/web 01.qcow2", f"{node.base}/top.{form}").replace("qcow2", form)
    assert warnings(node, guest) == []
    (node.base / f"middle.{form}").unlink()
    (warning,) = warnings(node, guest)
    assert warning.startswith(f"later.{form} holds only the changes since a snapshot: copy middle.{form} into")
    assert warnings(node, guest.replace(f"type='{form}'", "type='raw'")) == [], "a guest writes a raw disk's header"

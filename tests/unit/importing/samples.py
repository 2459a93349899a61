"""The files in tests/samples, archives of them, and what kc-import makes of a file."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path
from typing import Any

import yaml

from kisscluster.importing import kc_import
from tests.lab.build import CHECKOUT

SAMPLES = CHECKOUT / "tests/samples/vmware"
VMX, OVF = ((SAMPLES / name).read_text() for name in ("sata.vmx", "two-disks.ovf"))
LAN, TAIL = "network=VM Network", "0809-0a0b0c0d0e"
DISKS = {"books-disk1.vmdk": b"1" * 5000, "books-disk2.vmdk": b"2"}
CONF, XML = ((SAMPLES.parent / name).read_text() for name in ("proxmox.conf", "libvirt.xml"))


def read(text: str) -> tuple[dict[str, Any], str]:
    printed = kc_import.parse(text, "/i", ["br0"]).text()
    return yaml.safe_load(printed), printed


def read_file(file: Path) -> tuple[dict[str, Any], str]:
    printed = kc_import.read_guest(str(file), [], print).text()
    return yaml.safe_load(printed), printed


def archive(files: dict[str, bytes], *more: tarfile.TarInfo, form: int = tarfile.USTAR_FORMAT) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=form) as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
        for member in more:
            tar.addfile(member)
    return out.getvalue()


def header(name: str, kind: bytes, size: int = 0) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.type, member.size = kind, size
    if kind == tarfile.SYMTYPE:
        member.linkname = "/etc/passwd"
    return member

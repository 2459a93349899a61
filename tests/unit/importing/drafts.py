"""Small guests of libvirt and Proxmox, and the definitions that kc-import makes of them."""

from __future__ import annotations

from typing import Any

import yaml

from kisscluster.importing import kc_import, proxmox
from kisscluster.importing.draft import Draft
from tests.unit.configure.planned import definition_errors

MAC = "52:54:00:aa:00:01"
DISK = "<disk type='file'><source file='/i/a.img'/><target dev='vda' bus='virtio'/></disk>"


def definition(found: Draft) -> tuple[dict[str, Any], str]:
    """The values and the text of a draft. kc-configure must accept it once sizes and paths are filled in."""
    text = found.text()
    values = yaml.safe_load(text)
    completed: dict[str, Any] = {"disks": ["1G" if size == "unknown" else size for size in values["disks"]]}
    if "import" in values:
        completed["import"] = [image if isinstance(image, dict) else "/i/a" for image in values["import"]]
    completed |= {key: "/i/b" for key in ("nvram", "tpm_state") if key in values}
    assert not definition_errors(values | completed)
    return values, text


def configure_errors(values: dict[str, Any]) -> str:
    """Why kc-configure refuses this definition."""
    return definition_errors(values)


def from_libvirt(devices: str = DISK, more: str = "<memory unit='gib'>2</memory>") -> tuple[dict[str, Any], str]:
    kind = "<os><type machine='q35'>hvm</type></os>" if "<os" not in more else ""
    text = f"<domain type='kvm' xmlns:qemu='urn:q'>{more}{kind}<devices>{devices}</devices></domain>"
    return definition(kc_import.read_xml(text, "", ["br0"]))


def from_proxmox(text: str) -> tuple[dict[str, Any], str]:
    return definition(proxmox.read_proxmox(text, ["br0"]))

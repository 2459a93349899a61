"""libvirt's guests, read from its files."""

from pathlib import Path

import pytest

from kisscluster.monitoring.doctor.libvirt_guests import LibvirtGuest
from kisscluster.monitoring.doctor.read_libvirt import others

XML = "<domain><memory unit='GiB'>2</memory><source dev='/dev/vg9/a'/><source file='/mnt/nas/b'/></domain>"


def test_only_running_libvirt_guests_count_as_using_memory_and_broken_xml_is_skipped(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    for top, name, text in (("etc", "broken", "<"), ("etc", "off", XML), ("etc", "on", XML), ("run", "on", XML)):
        (tmp_path / top / "libvirt/qemu").mkdir(parents=True, exist_ok=True)
        (tmp_path / top / f"libvirt/qemu/{name}.xml").write_text(text)
    disks = frozenset({"/dev/vg9/a"})
    assert others() == [LibvirtGuest("off", disks, 0), LibvirtGuest("on", disks, 2048)]

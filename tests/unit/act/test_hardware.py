"""The import path that released Ansible collections use."""

from __future__ import annotations

from kisscluster.act.hardware import newest


def test_released_ansible_collections_get_kisscluster_hardware_version_6_or_7_depending_on_qemu() -> None:
    assert newest("QEMU emulator version 7.2.22 (Debian 1:7.2+dfsg-7+deb12u18)\n") == 6
    assert newest("QEMU emulator version 10.0.13 (Debian 1:10.0.13+ds-0+deb13u1)\n") == 7
    assert newest("QEMU emulator version 11.1.2") == 7
    assert newest("") == 6

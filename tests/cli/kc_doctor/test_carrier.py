"""kc-doctor checks that the storage interface keeps its address without a cable."""

import pytest

from tests.cli.doctor_node import DoctorNode


def test_doctor_reports_a_storage_address_that_networkd_drops_without_carrier(doctor: DoctorNode) -> None:
    """That is systemd-networkd's default. A drop-in counts like the file itself."""
    doctor.put("sys/class/net/enp3s0/ifindex", "3\n")
    file, more = "/etc/systemd/network/a.network", "/etc/systemd/network/a.network.d/b.conf"
    doctor.put(file[1:], "[Network]\nAddress=10.0.0.1/24\nIgnoreCarrierLoss=10s\n")
    doctor.put(more[1:], "[Network]\nDNS=192.0.2.1\n")
    doctor.put("run/systemd/netif/links/3", f'NETWORK_FILE={file}\nNETWORK_FILE_DROPINS="{more}"\n')
    output = doctor.expect(1, "node1: enp3s0 loses its address when the storage cable is pulled")
    assert "    editor /etc/systemd/network/a.network && networkctl reload\n" in output
    doctor.put(more[1:], "[Network]\nIgnoreCarrierLoss=yes\n")
    doctor.expect(1, "node1: enp3s0 gets no address at a boot without the storage cable")
    doctor.put(more[1:], "[Network]\nIgnoreCarrierLoss=yes\nConfigureWithoutCarrier=yes\n")
    doctor.expect(0)
    doctor.put(file[1:], "[Network]\nAddress=10.0.0.1/24\nConfigureWithoutCarrier=yes\n")
    doctor.put(more[1:], "")
    doctor.expect(0)


@pytest.mark.parametrize(("state", "settings", "message", "command"), [
    ("10 (unmanaged)", "", "", ""),
    ("100 (connected)", "ignore-carrier=yes", "", ""),
    ("100 (connected)", "ignore-carrier=no", "enp3s0 loses its address when the", "ignore-carrier=yes"),
    ("100 (connected (externally))", "", "may take the address of enp3s0 away", "unmanaged-devices+=interface-name:%s"),
])
def test_doctor_reports_a_storage_address_that_networkmanager_may_drop(
        state: str, settings: str, message: str, command: str, doctor: DoctorNode) -> None:
    doctor.put("run/NetworkManager/no-stub-resolv.conf", "")
    for name, text in (("nmcli", state), ("NetworkManager", f"[device-storage]\n{settings}")):
        (doctor.base / "bin" / name).write_text(f"#!/bin/sh\necho '{text}'\n")
        (doctor.base / "bin" / name).chmod(0o755)
    assert command in doctor.expect(1 if message else 0, message)

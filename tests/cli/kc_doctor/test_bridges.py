"""kc-doctor's checks of the guests' bridges and their ports."""

import pytest

from tests.cli.doctor_node import DoctorNode, interfaces

TAP: dict[str, object] = {"ifname": "web1.0", "master": "br0", "linkinfo": {"info_kind": "tun"}}


def test_doctor_names_an_address_on_a_port_of_the_guests_bridge(doctor: DoctorNode) -> None:
    *others, card = interfaces()
    doctor.ip([*others, card | {"addr_info": [{"local": "fe80::1", "scope": "link"}]}])
    doctor.expect(0)
    doctor.ip([*others, card | {"addr_info": [{"local": "192.0.2.11", "scope": "global"}]}])
    doctor.expect(1, "eno1 is a port of br0, but has the address 192.0.2.11")


@pytest.mark.parametrize("has_address", [True, False])
def test_doctor_names_a_lan_bridge_with_only_guests_as_ports(doctor: DoctorNode, has_address: bool) -> None:
    _, bridge, storage, _ = interfaces()
    card = {"ifname": "eno1", "addr_info": bridge["addr_info"]}
    doctor.ip([card, storage, TAP, bridge if has_address else bridge | {"addr_info": []}])
    doctor.expect(1, "no network card is a port of br0")


def test_doctor_accepts_a_further_bridge_that_connects_only_guests(doctor: DoctorNode) -> None:
    doctor.edit("vm/web1.conf", "br0", "br0, inner")
    doctor.ip([*interfaces(), {"ifname": "inner", "linkinfo": {"info_kind": "bridge"}}])
    doctor.expect(0)


@pytest.mark.parametrize("address", [{"local": "fe80::1", "scope": "link"}, {"local": "2001:db8::1", "dynamic": True}])
def test_doctor_names_a_further_bridge_with_an_address_that_nobody_has_set(doctor: DoctorNode, address: dict) -> None:
    doctor.edit("vm/web1.conf", "br0", "br0, br20")
    bridge, found = {"ifname": "br20", "linkinfo": {"info_kind": "bridge"}}, address | {"family": "inet6"}
    doctor.ip([*interfaces(), bridge | {"addr_info": [found]}])
    assert "net/ipv6/conf/br20/disable_ipv6=1" in doctor.expect(1, "has an IPv6 address on br20")
    doctor.ip([*interfaces(), bridge | {"addr_info": [found, {"local": "198.51.100.2", "family": "inet"}]}])
    doctor.expect(0)


@pytest.mark.parametrize("unit", ["ifup@eno1.service", "ifup@.service"])
def test_doctor_warns_before_the_reboot_that_udev_starts_ifup_for_a_card_of_networkd(
        doctor: DoctorNode, unit: str) -> None:
    (doctor.base / "bin/ifquery").write_text("#!/bin/sh\necho eno1\n")
    (doctor.base / "bin/ifquery").chmod(0o755)
    doctor.put("run/systemd/netif/links/2", "ADMIN_STATE=unmanaged\n")
    doctor.expect(0)
    doctor.put("run/systemd/netif/links/2", "NETWORK_FILE=/etc/systemd/network/10-kisscluster-eno1.network\n")
    (doctor.base / "bin/ifup").write_text("#!/bin/sh\necho ethtool -K eno1 tso off >&2\n")
    (doctor.base / "bin/ifup").chmod(0o755)
    doctor.expect(0)
    (doctor.base / "bin/ifup").write_text("#!/bin/sh\necho ip addr add 192.0.2.11/24 dev eno1 >&2\n")
    assert "    systemctl mask ifup@eno1.service\n" in doctor.expect(1, "and systemd-networkd configure eno1")
    (doctor.base / "root/etc/systemd/system").mkdir(parents=True, exist_ok=True)
    (doctor.base / "root/etc/systemd/system" / unit).symlink_to("/dev/null")
    doctor.expect(0)


@pytest.mark.parametrize(("state", "status"), [(1, 1), (0, 0), (2, 0)])
def test_doctor_names_the_kernels_spanning_tree_on_a_guests_bridge(doctor: DoctorNode, state: int, status: int) -> None:
    kind = {"info_kind": "bridge", "info_data": {"stp_state": state, "forward_delay": 1500}}
    doctor.ip([link | {"linkinfo": kind} if link["ifname"] == "br0" else link for link in interfaces()])
    assert ("spanning tree on br0 cuts a guest off for up to 30 s" in doctor.expect(status)) == bool(status)

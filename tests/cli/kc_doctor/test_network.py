"""kc-doctor's checks of addresses, the MTU, firewalls and ssh."""

import json
import subprocess
from unittest.mock import ANY

import pytest

from tests.cli.doctor_node import DoctorNode, interfaces
from tests.cli.node import BIN, HEALTHY


@pytest.mark.parametrize("script", ["echo 1: lo: mtu 65536", "echo '[{}, {\"ifname\": \"lo\", \"addr_info\": [{}]}'"])
def test_addresses_are_unknown_if_ip_prints_no_valid_json(script: str, doctor: DoctorNode) -> None:
    doctor.answer("ip", "-json", script)
    doctor.expect(112, "? ", "addresses")


def test_doctor_ignores_interfaces_without_a_name_or_an_address(doctor: DoctorNode) -> None:
    doctor.ip([{}, {"ifname": "tun0", "addr_info": [{}]}, *interfaces()])
    doctor.expect(0)


def test_mtu_is_unknown_if_the_peer_answers_no_ping_at_all(doctor: DoctorNode) -> None:
    doctor.answer("ping", "-q", "exit 1")
    doctor.expect(112, "? node1: not known: mtu_lost")


def test_doctor_reports_a_configured_address_that_no_interface_has(doctor: DoctorNode) -> None:
    doctor.ip(interfaces()[:2])
    doctor.expect(1, "no interface has the address 10.0.0.1")
    doctor.ip(interfaces()[2:])
    doctor.expect(1, "no interface has the address 192.0.2.11")


def test_doctor_reports_a_firewall_that_blocks_the_guests_or_the_peer(doctor: DoctorNode) -> None:
    """It blocks guests only if bridged packets pass through it."""
    rules = BIN.parent / "tests/samples/firewall"
    doctor.answer("nft", "--stateless", f"cat {rules}/docker.nft")
    doctor.put("proc/sys/net/bridge/bridge-nf-call-iptables", "0\n")
    doctor.expect(0)
    doctor.put("proc/sys/net/bridge/bridge-nf-call-iptables", "1\n")
    output = doctor.expect(1, "node1: node1's firewall cuts the guests on br0 off from the LAN")
    assert "'net.bridge.bridge-nf-call-%s=0\\n'" in output
    doctor.put("etc/drbd.d/web1.res", "on node1 { address ipv4 10.0.0.1:7790; }\n")
    doctor.answer("nft", "--stateless", f"cat {rules}/ufw.nft")
    output = doctor.expect(1, "node1's firewall keeps node2 out: TCP port 7790 is closed")
    assert "    ufw allow from 10.0.0.2\n" in output
    doctor.answer("nft", "--stateless", "exit 1")
    doctor.expect(112, "? node1: not known: firewall")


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


def test_doctor_reads_legacy_iptables_rules(doctor: DoctorNode) -> None:
    """nft does not list them, so iptables-restore-translate converts them."""
    doctor.put("proc/sys/net/bridge/bridge-nf-call-iptables", "1\n")
    doctor.put("proc/net/ip_tables_names", "filter\n")
    programs = {"iptables-legacy-save": "exit 0", "iptables-restore-translate": f"cat {doctor.base}/old"}
    for name, script in programs.items():
        (doctor.base / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (doctor.base / "bin" / name).chmod(0o755)
    old, jump = doctor.base / "old", "add chain ip filter DOCKER\nadd rule ip filter FORWARD counter jump DOCKER\n"
    rules = "add table ip filter\nadd chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }\n"
    old.write_text(rules + jump)
    doctor.expect(1, "node1's firewall cuts the guests on br0 off from the LAN")
    old.write_text(rules + 'add rule ip filter FORWARD iifname "br0" counter accept\n')
    doctor.expect(0)
    (doctor.base / "bin/iptables-restore-translate").write_text("#!/bin/sh\nexit 1\n")
    doctor.expect(112, "? node1: not known: firewall")


@pytest.mark.parametrize(("output", "message", "command"), [
    ("root@10.0.0.2: Permission denied (publickey).", "type on node2",
     "Match Address %s\\n    PermitRootLogin prohibit-password\\n' 192.0.2.11,10.0.0.1 > /etc/ssh/sshd_config.d/"),
    ("ssh: connect to host 10.0.0.2 port 22: Connection refused", "`Host node2 192.0.2.12 10.0.0.2` and `Port NUMBER`",
     "ssh -v root@10.0.0.2 true"),
    ("Host key verification failed.", "ssh as root to node2 fails", "do ssh root@$address true"),
])
def test_doctor_reports_a_failing_ssh_to_the_peer_with_a_fix_for_each_cause(
        output: str, message: str, command: str, doctor: DoctorNode) -> None:
    """A restore needs ssh, perhaps years later."""
    doctor.ssh(f"echo '{output}' >&2; exit 255")
    lines = doctor.expect(1, "node1: ssh as root to node2 fails", output, message).splitlines()
    assert command in lines[1]
    doctor.ssh("echo Welcome; echo Welcome >&2; exec sh -c \"$line\"")
    doctor.expect(0)


def test_checks_of_the_peer_are_unknown_while_the_heartbeat_is_stale(doctor: DoctorNode) -> None:
    """The old state files do not show whether a ping should succeed."""
    doctor.answer("ping", "-q", "exit 1")
    (doctor.run / "alive").write_text("1.0\n")
    done = subprocess.run(doctor.argv("kc-doctor", "--json"), env=doctor.environment(), capture_output=True)
    expected = {"findings": [], "unknown": ["same", "mtu_lost", "ssh"], "emptying": ANY}
    assert (done.returncode, json.loads(done.stdout)) == (112, expected)


def test_mtu_is_unknown_while_the_storage_link_is_down(doctor: DoctorNode) -> None:
    doctor.answer("ping", "-q", "exit 1")
    doctor.links(HEALTHY.replace("storage=up", "storage=down"))
    doctor.expect(112, "? ", "mtu_lost")

"""kc-doctor reads the rules of nftables and of legacy iptables."""

from tests.cli.doctor_node import DoctorNode
from tests.cli.node import BIN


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


def test_suggested_rule_names_the_storage_interface_unless_others_reach_it(doctor: DoctorNode) -> None:
    doctor.answer("nft", "--stateless", f"cat {BIN.parent}/tests/samples/firewall/ufw.nft")
    cases = ("", "br0", "in on enp3s0"), ("", "enp3s0", "from 10.0.0.2"), ("via 10.1.0.1", "br0", "from 10.0.0.2")
    for via, lan, rule in cases:
        doctor.answer("ip", "route", f"case $3 in 10.*) echo $3 {via} dev enp3s0 src;; *) echo $3 dev {lan} src;; esac")
        assert f"    ufw allow {rule}\n" in doctor.call("kc-doctor").stdout

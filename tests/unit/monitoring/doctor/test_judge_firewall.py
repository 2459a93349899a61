"""Which traffic a firewall blocks: the rules of Debian's firewalld, ufw and Docker, and hand-written ones."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.base.config import Vm
from kisscluster.monitoring.doctor.judge_firewall import TOPICS, Firewall, findings
from tests.unit.monitoring.doctor.configs import config, guest

SAMPLES = Path(__file__).parents[3] / "samples/firewall"
FIREWALLD, UFW, DOCKER = ((SAMPLES / f"{name}.nft").read_text() for name in ("firewalld", "ufw", "docker"))
POLICY = "hook forward priority filter; policy drop;\n"
# As /etc/nftables.conf has it on many a server
BY_HAND = """\
table inet filter {
	chain inbound {
		type filter hook input priority filter; policy drop;
		ct state vmap { invalid : drop, established : accept, related : accept }
		iifname vmap { "lo" : accept, "eno1" : jump lan }
		icmp type echo-request limit rate 5/second accept
		ip saddr @trusted accept comment "drop nothing of these"
		log prefix "reject " level info reject
	}

	chain lan {
		tcp dport { 22, 80-90 } accept
	}
}
"""
STRICT = BY_HAND.replace("@trusted", "192.0.2.0/24")


def blocked(rules: str | None, bridged: bool = True, vms: tuple[Vm, ...] = (guest(),)) -> set[str]:
    return set(findings(config(), list(vms), Firewall(rules, bridged, "enp3s0", (7790, 16010))))


def forward(rule: str, rules: str = DOCKER) -> str:
    """With one more rule at its end, as `iptables -A FORWARD` puts it."""
    head, policy, rest = rules.partition(POLICY)
    assert policy
    chain, end, rest = rest.partition("\t}\n")
    return f"{head}{policy}{chain}\t\t{rule}\n{end}{rest}"


def inbound(rule: str, rules: str) -> str:
    """With one more rule before all others."""
    lines = rules.splitlines()
    (at,) = [index for index, line in enumerate(lines) if " hook input " in line]
    return "\n".join([*lines[:at + 1], f"\t\t{rule}", *lines[at + 1:], ""])


@pytest.mark.parametrize(("rules", "topics"), [
    ("", set()), (None, set()), (DOCKER, {"bridged"}), (FIREWALLD, {*TOPICS}), (UFW, {*TOPICS}),
    (DOCKER + FIREWALLD, {*TOPICS}), (DOCKER.replace("policy drop", "policy accept"), set()),
], ids=["none", "unknown", "docker", "firewalld", "ufw", "two", "open"])
def test_doctor_finds_what_the_default_rules_of_common_firewalls_block(rules: str | None, topics: set[str]) -> None:
    assert blocked(rules) == topics
    assert blocked(rules, bridged=False) == topics - {"bridged"}
    assert blocked(rules, vms=()) == topics - {"bridged"}


@pytest.mark.parametrize(("rule", "passes"), [
    ('iifname "br0" counter accept', True),                       # iptables -A FORWARD -i br0 -j ACCEPT
    ('iifname "br0" oifname "br0" counter packets 5 bytes 420 accept', True),
    ('iifname "br*" accept', True),
    ('xt match "physdev" counter accept', True),                  # -m physdev --physdev-is-bridged
    ("ip saddr 192.0.2.0/24 counter accept", True),
    ("ip daddr 192.0.2.50 counter accept", True),                 # perhaps a guest's
    ("ip saddr . ip daddr @friends accept", True),
    ("ether saddr != @drop accept", True),
    ("tcp flags & (fin | syn) == syn limit rate 9/second accept", True),
    ("ip saddr @banned reject with tcp reset", False),
    ("counter jump DOCKER-USER", False),
    ('iifname "br1" accept', False),
    ('iifname != "br0" accept', False),
    ("ct state related,established counter accept", False),
    ('xt match "set" ct state related,established counter accept', False),
    ("ip saddr 10.0.0.2 accept", False),                          # the peer, as firewalld trusts it
    ("ip protocol icmp accept", False),
    ('log prefix "accept " level info', False),
])
def test_doctor_recognises_whether_a_forward_rule_lets_the_guests_traffic_pass(rule: str, passes: bool) -> None:
    assert blocked(forward(rule)) == (set() if passes else {"bridged"})


def test_firewall_is_reported_unless_every_bridge_of_a_guest_has_an_accepting_rule() -> None:
    two = (guest()._replace(bridge=("br0", "br20")),)
    rules = forward('iifname "br0" oifname "br0" accept')
    assert blocked(rules, vms=two) == {"bridged"}
    assert not blocked(forward('iifname "br20" accept', rules), vms=two)


@pytest.mark.parametrize("rules", [FIREWALLD, UFW, STRICT], ids=["firewalld", "ufw", "by hand"])
@pytest.mark.parametrize(("rule", "passes"), [
    ("ip saddr 10.0.0.2 counter accept", True),                   # ufw allow from 10.0.0.2
    ("ip saddr 10.0.0.0/30 jump nowhere", False),
    ('iifname "enp3s0" accept', True),
    ("tcp dport { 7788-7999, 16000-31999 } accept", True),
    ("tcp dport 7790 accept", False),
    ("ip saddr 10.0.0.1-10.0.0.9 ip protocol tcp accept", True),
    ("ip saddr 10.0.0.3 accept", False),
    ('iifname "enp3s0" udp dport 5324 accept', False),
])
def test_doctor_recognises_whether_an_input_rule_lets_the_peers_traffic_in(rule: str, passes: bool, rules: str) -> None:
    assert ("firewall" not in blocked(inbound(rule, rules))) == passes


def test_firewall_rule_with_an_unlisted_address_set_is_assumed_to_admit_the_peer() -> None:
    assert not blocked(BY_HAND)
    assert blocked(STRICT) == {"firewall"}


@pytest.mark.parametrize(("rules", "command"), [
    (FIREWALLD, "firewall-cmd --permanent --zone=trusted --add-source=10.0.0.2 && firewall-cmd --reload"),
    (UFW, "ufw allow from 10.0.0.2"),
    (STRICT, "editor /etc/nftables.conf && systemctl reload nftables.service"),
], ids=["firewalld", "ufw", "by hand"])
def test_command_suggested_for_opening_a_port_fits_the_firewall_in_use(rules: str, command: str) -> None:
    found = findings(config(), [guest()], Firewall(rules, False, "enp3s0", (7790,)))["firewall"]
    assert "keeps the peer out: TCP port 7790 is closed" in found.text and found.command("", "node2") == command
    assert type(found).parse(str(found)) == found  # as the peer receives it

"""The installation reads a node's networks from ip(8), and refuses them or writes their files."""

from __future__ import annotations

import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.lab import build
from tests.lab.progress import run_logged
from tests.lint.documents import block
from tests.lint.project import ROOT, tool

pytestmark = pytest.mark.long(minutes=2)
ROLE = ROOT / "ansible/roles/kisscluster"
# every case is a host; it prints why it is refused, and what would be written
PLAYBOOK = f"""\
- hosts: all
  gather_facts: false
  vars_files: [{ROLE}/vars/main.yml]
  tasks:
    - block:
        - ansible.builtin.include_tasks: {ROLE}/tasks/check_network.yml
      rescue:
        - ansible.builtin.set_fact:
            refused: "{{{{ [ansible_failed_result] + ansible_failed_result.results | default([]) }}}}"
    - name: Print it
      ansible.builtin.debug:
        msg:
          refused: "{{{{ refused | default([]) | map(attribute='msg') | join(' ') }}}}"
          lan: "{{{{ kisscluster_lan }}}}"
          release: "{{{{ kisscluster_release }}}}"
          interfaces: "{{{{ lookup('ansible.builtin.template', 'interfaces.j2') }}}}"
          ifupdown: "{{{{ lookup('ansible.builtin.template', 'interfaces.ipv6.j2') }}}}"
          networkd: "{{{{ lookup('ansible.builtin.template', 'networkd.ipv6.j2') }}}}"
"""
OLD = {"family": "inet", "local": "192.0.2.11", "prefixlen": 24, "scope": "global"}
LOCAL = {"family": "inet6", "local": "fe80::11", "prefixlen": 64, "scope": "link"}
STATIC = {"family": "inet6", "local": "2001:db8::11", "prefixlen": 64, "scope": "global"}
SECOND = {**OLD, "local": "192.0.2.12", "secondary": True}
ELSEWHERE = {**OLD, "local": "198.51.100.2", "prefixlen": 29}
LEASE = {**OLD, "local": "192.0.2.130", "secondary": True, "dynamic": True}
DYNAMIC = {**STATIC, "local": "2001:db8:1::11", "dynamic": True, "mngtmpaddr": True}
LEASED = {**STATIC, "local": "2001:db8:1::5", "prefixlen": 128, "dynamic": True}
ADVERTISED = {"dst": "default", "gateway": "fe80::1", "dev": "eno1", "protocol": "ra", "metric": 1024, "flags": []}
GATEWAY = {"dst": "default", "gateway": "2001:db8::1", "dev": "eno1", "metric": 1024, "flags": []}


def link(name: str, *addresses: dict[str, Any], kind: str = "", port_of: str = "", **more: Any) -> dict[str, Any]:
    """As `ip -json -details address` of Debian 12 and 13 prints it; an Ethernet card has no linkinfo."""
    info: dict[str, Any] = {key: value for key, value in (("info_kind", kind), ("info_slave_kind", port_of)) if value}
    if kind == "vlan":
        info["info_data"] = {"protocol": "802.1Q", "id": more.pop("tag"), "flags": ["REORDER_HDR"]}
    return {"ifindex": 3 if name == "enp3s0" else 2, "ifname": name, "address": "02:00:00:00:00:11",
            **({"linkinfo": info} if info else {}), "addr_info": list(addresses), **more}


STORAGE = link("enp3s0")
BACKUP = {**link("eno3", ELSEWHERE), "ifindex": 4}
IFUPDOWN = "iface lo inet loopback\niface eno1 inet static\niface eno1:0 inet static\n  iface eno3 inet static"
CARDS = [link("eno1", OLD, LOCAL), STORAGE]
INSTALLED = [link("eno1", port_of="bridge", master="br0"), STORAGE, link("prod.10", kind="vlan", link="eno1", tag=10),
             link("stor.20", kind="vlan", link="enp3s0", tag=20), link("br0", OLD, STATIC, LOCAL, kind="bridge")]
BOND = link("bond0", OLD, kind="bond")
VLAN = [link("eno1"), STORAGE, link("eno1.10", OLD, STATIC, kind="vlan", link="eno1", tag=10)]


def case(links: list[dict[str, Any]], *routes: dict[str, Any], **variables: object) -> dict[str, object]:
    names = {"kisscluster_production_interface": "eno1", "kisscluster_storage_interface": "enp3s0"}
    return {"kisscluster_ip": {"stdout": json.dumps(links)}, "kisscluster_routes": {"stdout": json.dumps(routes)},
            "kisscluster_networkd": {"stdout": ""}, "kisscluster_stanzas": {"stdout": IFUPDOWN},
            "kisscluster_network": "networkd", **names, **variables}


def managed(first: str, second: str) -> dict[str, str]:
    """Which files systemd-networkd uses now, as grep finds them."""
    return {"stdout": "\n".join(f"/run/systemd/netif/links/{index}:NETWORK_FILE=/etc/systemd/network/{name}.network"
                                for index, name in ((2, first), (3, second)))}


def on_card(*addresses: dict[str, Any]) -> list[dict[str, Any]]:
    return [link("eno1", OLD, LOCAL, *addresses), STORAGE]


OTHERS = [BOND, link("team0", kind="team"), link("bond0.20", kind="vlan", link="bond0", tag=20), STORAGE]
CASES = {
    "plain": case(CARDS, kisscluster_networkd=managed("10-kisscluster-eno1", "10-netplan-enp3s0")),
    "no_ipv6_in_the_kernel": {**case(CARDS), "kisscluster_routes": {"stdout": "", "rc": 2}},
    "installed": case(INSTALLED, {**GATEWAY, "dev": "br0"},
                      kisscluster_production_vlan=10, kisscluster_storage_vlan=20),
    "static": case(on_card(STATIC, {**STATIC, "local": "2001:db8::12"}), GATEWAY, ADVERTISED),
    "advertised": case(on_card(DYNAMIC), ADVERTISED),
    "both": case(on_card(STATIC, DYNAMIC), ADVERTISED),
    "only_the_gateway_advertised": case(on_card(STATIC), ADVERTISED),
    "vlan_as_set": case(VLAN, kisscluster_production_vlan=10),
    "vlan_that_ifupdown_makes": case(VLAN, kisscluster_production_interface="eno1.10", kisscluster_network="ifupdown"),
    "bond_and_team": case(OTHERS, kisscluster_production_interface="bond0", kisscluster_storage_interface="team0"),
    "vlans": case([*VLAN, *OTHERS],
                  kisscluster_production_interface="eno1.10", kisscluster_storage_interface="bond0.20"),
    "port_and_bridge": case([link("eno1", port_of="bond", master="bond0"), link("br0", kind="bridge"), *OTHERS],
                            kisscluster_storage_interface="br0"),
    "leased": case(on_card(LEASED), ADVERTISED, kisscluster_network="ifupdown"),
    "more_of_ipv4": case([link("eno1", SECOND, OLD, ELSEWHERE, STATIC, mtu=9000), link("enp3s0", mtu=9216)], GATEWAY),
    "lease": case(on_card(LEASE)),
    "another": case([*CARDS, BACKUP]),
    "another_by_ifupdown": case([*CARDS, BACKUP], kisscluster_network="ifupdown"),
    "another_by_networkd": case([*CARDS, BACKUP], kisscluster_networkd={"stdout": "/4:NETWORK_FILE=/etc/b.network"}),
    "another_without_address": case([*CARDS, link("eno3", LOCAL)]),
    "read_first": case(CARDS, kisscluster_networkd=managed("20-wired", "10-cloud-init-enp3s0")),
}
LEAVE = "Set kisscluster_network: leave, and configure the bridge and the addresses yourself"
REFUSED = {
    "bond_and_team": ["kisscluster_production_interface is bond0, of the kind bond: ", LEAVE,
                      "kisscluster_storage_interface is team0, of the kind team: ", LEAVE],
    "vlans": ["kisscluster_production_interface is eno1.10, of the kind vlan: ",
              "Set kisscluster_production_interface: eno1 and kisscluster_production_vlan: 10.",
              "kisscluster_storage_interface is bond0.20, of the kind vlan: ", LEAVE],
    "port_and_bridge": ["kisscluster_production_interface is eno1, a port of a bond: ", LEAVE,
                        "kisscluster_storage_interface is br0, of the kind bridge: ", LEAVE],
    "leased": ["eno1 has its only IPv6 address from DHCPv6", "Set kisscluster_network: networkd"],
    "lease": ["eno1 has 192.0.2.130/24 from DHCP", "address: ip address delete 192.0.2.130/24 dev eno1"],
    "another": ["eno3 would have no address after the next boot: ifupdown", "or choose kisscluster_network: ifupdown"],
    "another_by_ifupdown": ["eno3 would have", "Move the interface's lines into a file in /etc/network/interfaces.d"],
    "read_first": ["systemd-networkd sets up enp3s0 from /etc/systemd/network/10-cloud-init-enp3s0.network",
                   "Rename the first file to 50-enp3s0.network"],
}


Answers = dict[str, dict[str, Any]]


@pytest.fixture(scope="module", params=[
    pytest.param("/usr/bin/ansible-playbook", id="debian"),
    pytest.param("ansible-playbook", id="venv", marks=pytest.mark.hours)])
def results(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Answers:
    """The output of each case."""
    top = tmp_path_factory.mktemp("networks")
    (top / "templates").symlink_to(ROLE / "templates")
    (top / "group_vars").mkdir()
    (top / "group_vars/all.yml").symlink_to(ROLE / "defaults/main.yml")
    (top / "play.yml").write_text(PLAYBOOK)
    (top / "ansible.cfg").write_text("")
    variables = {"ansible_connection": "local", "ansible_python_interpreter": "/usr/bin/python3",
                 "kisscluster_production": "192.0.2.11", "kisscluster_storage": "10.0.0.1"}
    (top / "hosts.json").write_text(json.dumps({"kisscluster": {"hosts": CASES, "vars": variables}}))
    environment = {**os.environ, "ANSIBLE_CONFIG": str(top / "ansible.cfg"), "ANSIBLE_HOME": str(top / "home"),
                   "ANSIBLE_NOCOLOR": "1", "PYTHONPATH": ""}
    done = subprocess.run([tool(request.param), "-i", top / "hosts.json", top / "play.yml"], env=environment,
                          capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr
    out = re.findall(r"^ok: \[(\w+)\] => ({.*?^})", done.stdout.partition("TASK [Print it]")[2], re.M | re.S)
    return {name: json.loads(text)["msg"] for name, text in out}


def test_installation_refuses_unsupported_network_setups_and_names_the_remedy(results: Answers) -> None:
    refusals = {name: " ".join(out["refused"].split()) for name, out in results.items() if out["refused"]}
    assert set(results) == set(CASES) and set(refusals) == set(REFUSED)
    for name, parts in REFUSED.items():
        assert re.search(".*".join(map(re.escape, parts)), refusals[name]), refusals[name]


def test_the_installation_detects_a_nodes_ipv6_settings(results: Answers) -> None:
    def kept(name: str) -> list[object]:
        return [results[name]["lan"][key] for key in ("addresses", "gateway", "autoconf", "accept")]

    assert kept("plain") == kept("no_ipv6_in_the_kernel") == [[], "", False, False]
    assert kept("installed") == [["2001:db8::11/64"], "2001:db8::1", False, False]
    assert kept("static") == [["2001:db8::11/64", "2001:db8::12/64"], "2001:db8::1", False, False]
    assert kept("advertised") == [[], "", True, True]
    assert kept("both") == [["2001:db8::11/64"], "", True, True]
    assert kept("only_the_gateway_advertised") == [["2001:db8::11/64"], "", False, True]


def test_installation_removes_an_old_vlan_interface_with_the_same_tag(results: Answers) -> None:
    """The kernel has each tag once on an interface, and the old name held the address."""
    release = " ".join(results["vlan_as_set"]["release"].split())
    assert release.startswith("systemctl try-restart NetworkManager; for link in eno1 enp3s0 eno1.10; do")
    assert release.endswith("for link in eno1.10; do ip link delete $link; done")
    for name in ("plain", "installed"):
        release = " ".join(results[name]["release"].split())
        assert "for link in eno1 enp3s0; do" in release and "for link in ; do ip link delete" in release


@pytest.fixture(scope="module")
def ifup() -> Path:
    """That of this Debian, not installed: it would take over the networks of this machine."""
    def fetch(work: Path) -> None:
        command = ["sh", "-c", "apt-get download ifupdown && dpkg -x ifupdown_*.deb ."]
        run_logged(command, work / "log", "ifupdown", cwd=work)

    return next(build.cached("ifupdown", "1", fetch).glob("**/sbin/ifup"))


def commands(case: dict[str, Any], ifup: Path, top: Path, interface: str = "br0") -> list[str]:
    """What ifup would do for an interface, by both files."""
    more, main = top / "more", top / "main"
    more.write_text(case["ifupdown"])
    main.write_text(case["interfaces"].replace("/etc/network/interfaces.d/*", str(more)))
    options = "--no-act", "--verbose", f"--state-dir={top}", "-i", main
    done = subprocess.run([ifup, *options, interface], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return [" ".join(line.split()) for line in done.stderr.splitlines()]


def test_generated_ifupdown_file_gives_the_bridge_the_nodes_ipv6_settings(
        results: Answers, ifup: Path, tmp_path: Path) -> None:
    out = commands(results["static"], ifup, tmp_path)
    for line in ("ip -6 addr add 2001:db8::11/64 dev br0 nodad", "ip -6 addr add 2001:db8::12/64 dev br0 nodad",
                 "ip -6 route replace default via 2001:db8::1 dev br0 onlink"):
        assert out.count(line) == 1, out
    for name, autoconf in (("advertised", 1), ("both", 1), ("only_the_gateway_advertised", 0)):
        out = commands(results[name], ifup, tmp_path)
        assert "sysctl -q -e -w net.ipv6.conf.br0.accept_ra=2" in out
        assert f"sysctl -q -e -w net.ipv6.conf.br0.autoconf={autoconf}" in out


def test_installation_keeps_a_nodes_further_ipv4_addresses_and_its_mtu(
        results: Answers, ifup: Path, tmp_path: Path) -> None:
    """Alone in its network, so that the production address stays the one by which the node speaks."""
    case = results["more_of_ipv4"]
    assert case["lan"]["more"] == ["192.0.2.12/32", "198.51.100.2/29"] and results["plain"]["lan"]["more"] == []
    assert "Address=192.0.2.12/32\nAddress=198.51.100.2/29\nAddress=2001:db8::11/64\n" in case["networkd"]
    out = " ".join(commands(case, ifup, tmp_path))
    for address in ("192.0.2.12/255.255.255.255", "198.51.100.2/255.255.255.248", "192.0.2.11/255.255.255.0"):
        assert f"ip addr add {address} " in out, out
    assert out.count("default via 2001:db8::1") == 1
    for card, mtu in (("eno1", 9000), ("enp3s0", 9216)):
        assert f"mtu {mtu}" in " ".join(commands(case, ifup, tmp_path, card))


def test_generated_ifupdown_file_creates_a_vlan_interface_and_adds_it_to_the_bridge(
        results: Answers, ifup: Path, tmp_path: Path) -> None:
    out = " ".join(commands(results["vlan_that_ifupdown_makes"], ifup, tmp_path, "eno1.10"))
    assert "ip link add link eno1 name eno1.10 type vlan id 10" in out and "eno1.10 up master br0" in out


def test_ifup_accepts_the_manuals_example_of_a_bridge_on_a_bond(ifup: Path, tmp_path: Path) -> None:
    (tmp_path / "interfaces").write_text(block("docs/networks.md", "auto br0"))
    options = "--no-act", "--verbose", f"--state-dir={tmp_path}", "-i", tmp_path / "interfaces"
    done = subprocess.run([ifup, *options, "--all"], capture_output=True, text=True)
    assert done.returncode == 0 and "ip link set bond0 up master br0" in done.stderr, done.stderr


def test_generated_networkd_file_gives_the_bridge_the_nodes_ipv6_settings(results: Answers) -> None:
    def lines(name: str) -> list[str]:
        return str(results[name]["networkd"]).split("\n")[1:-1]

    common = ["[Network]", "LinkLocalAddressing=ipv6"]
    assert lines("static") == [*common, "IPv6AcceptRA=no", "Address=2001:db8::11/64", "Address=2001:db8::12/64", "",
                               "[Route]", "Gateway=2001:db8::1", "GatewayOnLink=yes"]
    assert lines("advertised") == [*common, "IPv6AcceptRA=yes"]
    assert lines("only_the_gateway_advertised") == [
        *common, "IPv6AcceptRA=yes", "Address=2001:db8::11/64", "", "[IPv6AcceptRA]", "UseAutonomousPrefix=no"]

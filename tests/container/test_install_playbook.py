"""The playbook `install` makes a pair of two bare machines, and refuses settings that cannot work."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.cluster.decide.drbd_config import options
from tests.container.conftest import sample
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import NOT_IN_CONTAINERS
from tests.lab import container_root, drbd_common
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_13, ControlMachine, changed, recap
from tests.lab.pair import NODES, PRODUCTION, STORAGE, Pair
from tests.lab.setup import CONFIG


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlMachine]:
    with closing(ContainerPair(None)) as pair:
        settings = {"kisscluster_network": "leave", **NOT_IN_CONTAINERS}
        yield ControlMachine(pair, tmp_path_factory.mktemp("ansible"), settings)


def needs_renewal(machines: ControlMachine, installed: bool) -> bool:
    """Has a test failed on them, or are they not in the wanted state?"""
    pair = machines.pair
    assert isinstance(pair, ContainerPair)
    has_secret = "test -e /etc/kisscluster/secret"
    return pair.spoiled or any(bool(pair.run(node, has_secret, check=False).returncode) == installed for node in NODES)


@pytest.fixture
def bare(machines: ControlMachine) -> ControlMachine:
    """Two machines without KISScluster."""
    if needs_renewal(machines, installed=False):
        assert isinstance(machines.pair, ContainerPair)
        machines.pair.renew()
        for node in NODES:
            machines.authorise_key(node)
    return machines


@pytest.fixture
def control(machines: ControlMachine, request: pytest.FixtureRequest) -> ControlMachine:
    """An installed pair. The previous test's pair is reused if it is still installed."""
    if needs_renewal(machines, installed=True):
        request.getfixturevalue("bare").play()
    return machines


@pytest.mark.hours
def test_dry_run_of_the_install_playbook_on_bare_machines_changes_nothing(bare: ControlMachine) -> None:
    listing = "find /etc /root /usr -type f ! -path '*/.ansible/*' -exec ls -ld {} + | cksum"
    before = [bare.pair.run(node, listing).stdout for node in NODES]
    assert min(changed(bare.play("--check", "--diff"))) > 5
    assert [bare.pair.run(node, listing).stdout for node in NODES] == before


def test_install_playbook_sets_up_two_bare_machines_with_one_secret_and_ssh_between_them(bare: ControlMachine) -> None:
    passwords = {"kisscluster_passwords": {"board": "0Xk29 #'"}, "kisscluster_restic_env": "A='Xk29'"}
    with mock.patch.object(bare, "mitogen", False):  # this installation runs with Ansible's defaults
        output = bare.play("--diff", variables=passwords)
    assert "Xk29" not in output
    assert "Ping as fast as a failover does" in output and "was not tested" not in output
    pair = bare.pair
    for node in NODES:
        show = "cd /etc/kisscluster; stat -c %a passwords restic.env; cat passwords/board restic.env"
        assert pair.run(node, show).stdout == "700\n600\n0Xk29 #'\nA='Xk29'\n"
        assert pair.run(node, "systemctl is-enabled kisscluster.target").stdout == "enabled\n"
        assert pair.run(node, "systemctl is-enabled drbd.service", check=False).stdout != "enabled\n"
        conf = pair.read(node, "/etc/kisscluster/kisscluster.conf")
        assert "fence_timeout" not in conf and "\nhardware = 11\n" in conf
    secrets = {pair.read(node, "/etc/kisscluster/secret") for node in NODES}
    assert len(secrets) == 1 and secrets.pop().strip() not in output
    assert drbd_secret(bare) not in output
    assert_ssh_between_nodes(bare)


def drbd_secret(control: ControlMachine) -> str:
    """Both nodes must have it, in a private file."""
    read = f"test $(stat -c %a {drbd_common.PATH}) = 600 && cat {drbd_common.PATH}"
    (secret,) = {options(control.pair.run(node, read).stdout)["common net shared-secret"] for node in NODES}
    return secret


def test_ssh_copy_id_works_on_an_installed_node(control: ControlMachine) -> None:
    """A user of node1 stands in for the one on the backup server."""
    pair, ssh = control.pair, "-o StrictHostKeyChecking=accept-new store@node1"
    pair.run("node1", "rm -f /run/nologin")  # the laboratory does not run the unit that removes it after a boot
    pair.run("node1", "useradd -m store && echo store:laboratory | chpasswd")
    pair.write("node1", "/root/password", "#!/bin/sh\necho laboratory\n", 0o755)
    pair.run("node1", f"HOME=/root SSH_ASKPASS=/root/password SSH_ASKPASS_REQUIRE=force ssh-copy-id {ssh}", 120)
    assert pair.run("node1", f"ssh -o BatchMode=yes {ssh} id -un", 120).stdout == "store\n"


def assert_ssh_between_nodes(control: ControlMachine) -> None:
    control.wait_until_healthy(20)
    for node, peer in (NODES, NODES[::-1]):
        assert control.pair.run(node, f"ssh -o BatchMode=yes {peer} hostname").stdout == f"{peer}\n"


@pytest.mark.hours  # in test_one_machine_first a new machine joins too
def test_replacement_machine_gets_the_secret_and_settings_of_its_peer(control: ControlMachine) -> None:
    pair = control.pair
    assert isinstance(pair, ContainerPair)
    secret, of_drbd = pair.read("node1", "/etc/kisscluster/secret"), drbd_secret(control)
    pair.run("node1", f"sed -i '1i backup = nas:/srv/backup\\nbackup_at = 03:00, 14:00' {CONFIG}")
    pair.nodes["node2"].renew()
    pair.power_on("node2")
    control.authorise_key("node2")
    control.play(program=DEBIAN_13)
    assert pair.read("node2", "/etc/kisscluster/secret") == secret and drbd_secret(control) == of_drbd
    for node in NODES:
        assert '\nbackup   = "nas:/srv/backup"\nbackup_at = 03:00, 14:00\n' in pair.read(node, CONFIG)
    assert_ssh_between_nodes(control)


@pytest.mark.hours
def test_install_playbook_run_again_from_one_of_the_nodes_changes_nothing(control: ControlMachine) -> None:
    """It uses the node's own ansible-core, and the collection from the package."""
    inventory = control.inventory("/var/cache/kisscluster.deb", node1="local")
    control.pair.write("node1", "/root/pair.json", json.dumps(inventory))
    heartbeat_pid = control.pair.run("node1", "systemctl show -P MainPID kc-heartbeat.service").stdout
    command = "ansible-playbook -i /root/pair.json kisscluster.pair.install"
    output = control.pair.run("node1", command, timeout=600).stdout
    assert changed(output) == [0, 0], output
    assert control.pair.run("node1", "systemctl show -P MainPID kc-heartbeat.service").stdout == heartbeat_pid


REPOSITORY = "/var/lib/kisscluster/definitions.git"


def define(pair: Pair, node: str, memory: int, name: str = "web3") -> None:
    text = f"node: node1\ndisks: [2M]\nmemory: {memory}\nimport: /root/guest.qcow2\niso: /root/cd.iso\n"
    pair.write(node, f"{DEFINITIONS}/vm/{name}.yml", text)


def memory_settings(pair: Pair, name: str = "web3") -> list[str]:
    """The guest's `memory` on each node."""
    command = f"sed -n 's/^memory = //p' /etc/kisscluster/vm/{name}.conf"
    return [pair.run(node, command).stdout.strip() for node in NODES]


@pytest.mark.rare
def test_kc_configure_keeps_the_guest_definitions_equal_on_both_nodes(control: ControlMachine) -> None:
    create_and_change_a_guest(control)
    change_while_the_peer_is_off(control)
    merge_diverged_histories(control)


def create_and_change_a_guest(control: ControlMachine) -> None:
    pair = control.pair
    for node in NODES:  # commands that come by ssh need the laboratory's variables too
        lines = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
        pair.write(node, "/etc/environment", lines)
        pair.run(node, f"mkdir -p {container_root.DISKS}")  # a replaced machine has none
    control.give_image("node1", "/root/guest.qcow2")
    pair.run("node1", "truncate -s 1M /root/cd.iso")
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    define(pair, "node1", 32)
    configure(pair, "node1", "--check")
    for node in NODES:
        pair.run(node, f"! test -e /etc/kisscluster/vm/web3.conf && ! test -e {REPOSITORY}")
    first = configure(pair, "node1", "--message", "'a guest from elsewhere'")
    pair.wait(lambda: counter(pair, "node2") > 3, 20, "web3 counts, mirrored")
    assert "runs on node1 from the CD" in first
    assert "fdset" in pair.run("node1", "kc-monitor web3 qmp query-block").stdout
    assert memory_settings(pair) == ["32", "32"]
    log = pair.run("node2", f"git -C {DEFINITIONS} log --format=%s").stdout
    assert log.splitlines()[-1] == "a guest from elsewhere"
    assert configure(pair, "node1").splitlines() == first.splitlines()[:1]
    define(pair, "node2", 33)
    assert "web3: memory 32M -> 33M (waiting for the next start: memory)\n" in configure(pair, "node2")
    assert memory_settings(pair) == ["33", "33"]
    pair.run("node1", f"cd {DEFINITIONS} && echo '# why' >> defaults.yml && git commit -qam why && git push -q")
    assert [pair.run(node, f"git -C {REPOSITORY} log -1 --format=%s").stdout for node in NODES] == ["why\n"] * 2


def change_while_the_peer_is_off(control: ControlMachine) -> None:
    pair = control.pair
    pair.power_off("node2")
    pair.run("node1", f"git -C {DEFINITIONS} pull -q {REPOSITORY} main")
    define(pair, "node1", 34)
    pair.wait(lambda: "alive" not in pair.run("node1", "kc-status", check=False).stdout.splitlines()[0], 10, "dead")
    assert "node2 is unreachable" in configure(pair, "node1")
    pair.power_on("node2")
    back = f"grep -q storage=up /run/kisscluster/links && ssh -o BatchMode=yes {STORAGE['node2']} true"
    pair.wait(lambda: pair.run("node1", back, check=False).returncode == 0, 30, "node2 is back")
    configure(pair, "node1")
    assert memory_settings(pair) == ["34", "34"]


def merge_diverged_histories(control: ControlMachine) -> None:
    pair = control.pair
    define(pair, "node2", 35)
    alone = f"cd {DEFINITIONS} && git commit -qam there && git push -q {REPOSITORY} HEAD:main"
    pair.run("node2", alone)
    pair.write("node1", f"{DEFINITIONS}/vm/web4.yml", "state: absent\n")
    pair.run("node1", f"cd {DEFINITIONS} && git add -A && git commit -qm here")
    output = configure(pair, "node1", expect=1)
    assert "the definitions have diverged" in output
    merge = f"git -C {DEFINITIONS} merge --no-edit node2/main"
    assert f"{merge}, then kc-configure" in output
    pair.run("node1", merge)
    configure(pair, "node1")
    assert memory_settings(pair) == ["35", "35"]
    remove_guest(pair)


def remove_guest(pair: Pair) -> None:
    pair.run("node1", "kc-vm-stop web3")
    pair.write("node1", f"{DEFINITIONS}/vm/web3.yml", "state: absent\nremove_disks: true\n")
    configure(pair, "node1")
    for node in NODES:
        pair.run(node, f"! test -e /etc/kisscluster/vm/web3.conf && ! test -e {container_root.DISKS}/web3")


def counter(pair: Pair, node: str) -> int:
    return int(pair.run(node, f"od -An -tu4 -j512 -N4 {container_root.DISKS}/web3").stdout)


@pytest.mark.rare
def test_install_playbook_previews_and_applies_a_changed_setting_and_refuses_an_invalid_one(
        control: ControlMachine) -> None:
    output = control.play("--check", "--diff", variables={"kisscluster_settle": 4})
    assert "+settle   = 4" in output and "settle   = 3" in control.pair.read("node1", CONFIG)
    heartbeat_pid = control.pair.run("node1", "systemctl show -P MainPID kc-heartbeat.service").stdout
    control.play(variables={"kisscluster_settle": 4})
    assert control.pair.run("node1", "systemctl show -P MainPID kc-heartbeat.service").stdout != heartbeat_pid
    control.play(variables={"kisscluster_settle": 9999}, expect=2)
    assert "settle   = 4" in control.pair.read("node1", CONFIG)


@pytest.mark.rare
def test_install_playbook_adds_no_fence_timeout_to_an_old_configuration_unless_asked(control: ControlMachine) -> None:
    """Without `fence_timeout` the fence command must succeed. An installation must not weaken that silently."""
    conf = "/etc/kisscluster/kisscluster.conf"
    for node in NODES:
        control.pair.run(node, f"sed -i '/fence_timeout/d; /^hardware/d; s/fence  .*/fence = \"false\"/' {conf}")
    control.play(variables={"kisscluster_fence": "false"})
    kept = control.pair.read("node1", conf)
    assert "fence_timeout" not in kept and "hardware" not in kept, "its guests would find another machine"
    assert "no line fence_timeout" in control.pair.run("node1", "kc-status").stdout
    control.play(variables={"kisscluster_fence": "false", "kisscluster_fence_timeout": 0})
    assert "\nfence_timeout = 0\n" in control.pair.read("node1", conf)
    assert changed(control.play(variables={"kisscluster_fence": "false"})) == [0, 0]


# A bare machine has its addresses on the interfaces, without a bridge
BARE = """
ip link delete br0 2>/dev/null
systemctl disable --now systemd-networkd.socket systemd-networkd; systemctl unmask systemd-networkd
for link in prod stor; do ip address flush dev $link; ip link set $link up; done
ip address add {production}/24 dev prod; ip address add {storage}/24 dev stor
ip address add 2001:db8::{number}/64 dev prod; ip route add default via 2001:db8::99 dev prod
"""
# Sends a router advertisement with an IPv6 prefix
ADVERTISE = """
import socket, struct

out = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
out.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
out.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, socket.if_nametoindex("prod"))
prefix = struct.pack("!BBBBIII16s", 3, 4, 64, 0xC0, 86400, 14400, 0, socket.inet_pton(socket.AF_INET6, "2001:db8:1::"))
out.sendto(struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 1800, 0, 0) + prefix, ("ff02::1", 0))
"""
NETWORKS: dict[str, object] = {"kisscluster_production_interface": "prod", "kisscluster_storage_interface": "stor"}
VLAN = "ip link add link stor name probe type vlan id 9 && ip link delete probe"  # not every kernel can


@pytest.mark.rare
@pytest.mark.parametrize("manager", ["networkd", "ifupdown"])
def test_install_playbook_moves_addresses_to_a_bridge_without_losing_its_connection(
        control: ControlMachine, manager: str) -> None:
    pair = control.pair
    tagged = [{"name": "br20", "vlan": 20}] if pair.run("node1", VLAN, check=False).returncode == 0 else []
    variables = {**NETWORKS, "kisscluster_network": manager, "kisscluster_bridges": tagged}
    for node in NODES:
        pair.run(node, BARE.format(production=PRODUCTION[node], storage=STORAGE[node], number=node[-1]))
    wait_for_ipv6_autoconfiguration(pair, "prod")
    if manager == "networkd":
        assert_refused_while_a_guest_runs(control, variables)
    control.play(variables=variables)
    for node, peer in (NODES, NODES[::-1]):
        assert {f"{PRODUCTION[node]}/24", f"2001:db8::{node[-1]}/64"} <= set(addresses(pair, node, "br0"))
        assert "via 2001:db8::99 dev br0" in pair.run(node, "ip -6 route show default").stdout
        assert not [found for found in addresses(pair, node, "prod") if not found.startswith("fe80:")]
        assert not tagged or "master br20" in pair.run(node, "ip link show prod.20").stdout
        assert pair.run(node, f"ping -q -c 1 -W 2 {STORAGE[peer]} && ping -q -c 1 -W 2 {PRODUCTION[peer]}")
    wait_for_ipv6_autoconfiguration(pair, "br0")
    pair.cable("node1", "storage", False)
    pair.wait(lambda: "NO-CARRIER" in pair.run("node1", "ip link show stor").stdout, 5, "the cable is out")
    output = control.play(variables=variables)
    assert changed(output) == [0, 0], output
    assert STORAGE["node1"] in pair.run("node1", "ip address show stor").stdout
    pair.cable("node1", "storage", True)


def addresses(pair: Pair, node: str, interface: str) -> list[str]:
    return pair.run(node, f"ip -br address show {interface}").stdout.split()[2:]


def wait_for_ipv6_autoconfiguration(pair: Pair, interface: str) -> None:
    """Send router advertisements until both nodes have an address from them."""
    def taken() -> bool:
        pair.net.run(sys.executable, "-c", ADVERTISE)
        return all("2001:db8:1:" in " ".join(addresses(pair, node, interface)) for node in NODES)

    pair.wait(taken, 20, f"{interface} has an address from the router")


def assert_refused_while_a_guest_runs(control: ControlMachine, variables: dict[str, object]) -> None:
    """The guest would lose its network."""
    control.pair.run("node1", "systemd-run --unit=guest bash -c 'exec -a qemu-system-x86_64 sleep infinity'")
    assert "and guests run here" in " ".join(control.play(variables=variables, expect=2).split())
    control.pair.run("node1", "systemctl stop guest && ! ip -br address show br0")


FILE = "/var/tmp/disk"
OTHERS = "10.0.0.{{ 7 + groups['kisscluster'].index(inventory_hostname) }}"
REFUSED: dict[str, tuple[dict[str, object], str]] = {
    "nothing answers": ({"kisscluster_ping": "192.0.2.99"}, "does not answer a ping"),
    "other machine": ({"kisscluster_storage": OTHERS}, "Is node1 the machine you mean?"),
    "no virtualisation": ({"kisscluster_accel": "kvm"}, "no hardware virtualisation"),
    "full disk": ({"kisscluster_manage_lvm": True, "kisscluster_disks": [FILE]}, f"{FILE} has swap"),
    "no DRBD": ({"kisscluster_manage_kernel": True}, "DRBD 8.4 is needed"),
    "clocks": ({"kisscluster_clock_tolerance": -1}, "seconds apart"),
}


@pytest.mark.hours
@pytest.mark.parametrize("name", sample(REFUSED, "full disk"))
def test_unsuitable_machine_is_refused_before_anything_is_changed(control: ControlMachine, name: str) -> None:
    variables, why = REFUSED[name]
    if name == "no virtualisation" and re.search(r"\b(vmx|svm)\b", Path("/proc/cpuinfo").read_text()):
        pytest.skip("this machine has it")
    for node in NODES:
        control.pair.run(node, f"truncate -s 1M {FILE} && mkswap {FILE}")
    assert_refused(control.play(variables=variables, expect=2), why)


@pytest.mark.rare
def test_install_playbook_refuses_to_run_on_only_one_node(control: ControlMachine) -> None:
    assert_refused(control.play("--limit", "node1", expect=2), "exactly two hosts")


def assert_refused(output: str, why: str) -> None:
    """The playbook gave that reason, and changed nothing."""
    assert why in " ".join(output.split())
    assert max(row["changed"] for row in recap(output).values()) == 0

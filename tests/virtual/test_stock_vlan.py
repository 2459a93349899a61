"""The playbook `install` adds a VLAN to running stock nodes. node1 has ifupdown, and node2 systemd-networkd."""

from __future__ import annotations

from contextlib import ExitStack, closing

import pytest

from kisscluster.base.config import derived_mac
from tests.lab import setup, virtual, virtual_node
from tests.lab.control_machine import DEBIAN_13, ControlMachine
from tests.lab.network_play import NetworkPlay
from tests.lab.pair import NODES, PRODUCTION, VMS, other
from tests.lab.pings import pinging
from tests.lab.stock import POOL
from tests.lab.stock_disks import PATIENCE, PairWithMembers

MANAGER = "{{ 'ifupdown' if inventory_hostname == 'node1' else 'networkd' }}"
BRIDGES = [{"name": "br20", "vlan": 20}]
ADDRESSES = {"web1": "192.0.2.31", "web2": "192.0.2.32"}
# The end of an alarm comes minutes late, and may be left from the installation
HOOK = '#!/bin/sh\ntest "$KC_EVENT" = well || echo "$KC_SUBJECT" >> /var/log/alarms\n'
NETWORK = "ls /sys/class/net; find /etc/network /etc/systemd/network -type f | sort | xargs cksum"
MAX_CLOCK_FACTOR = 6  # or a brief load at the start would stretch every wait


def pinging_guest(pair, vm, tag=0):
    return pinging(pair.net, derived_mac(vm, 0), ADDRESSES[vm], tag)


def is_healthy(pair):
    for node in NODES:
        pair.wait_until(node, f"test $(ls /run/kisscluster/even | wc -l) = {len(VMS)} && kc-status -q")


def add_vlan(control, expect=0):
    return control.play(variables={"kisscluster_bridges": BRIDGES}, expect=expect, program=DEBIAN_13)


def answers_in_the_vlan_on_both_nodes(pair):
    for moves in (True, False):
        pair.wait_for_writes(*NODES)
        node = pair.dots("web2").last().node
        assert pair.run(node, "ls /sys/class/net/br20/brif", PATIENCE).stdout.split() == ["prod.20", "web2.0"]
        assert "inet" not in pair.run(node, "ip address show br20", PATIENCE).stdout
        with pinging_guest(pair, "web2", 20) as pings:
            pings.wait_for_answer(60)
        print(f"web2 answers in VLAN 20 on {node}", flush=True)
        if moves:
            is_healthy(pair)
            pair.run(node, f"kc-migrate web2 --to {other(node)}", PATIENCE)
            pair.wait(lambda left=node: pair.dots("web2").last().node != left, PATIENCE, "web2 has migrated")


def installation(pair, control):
    control.play(program=DEBIAN_13)


def guests(pair, control):
    pair.volumes, pair.guests = 1, {**pair.guests, "nic": "rtl8139"}
    pair.add_guests(setup.boot_sector("answering_guest.s"))
    for node in NODES:
        pair.write(node, "/etc/kisscluster/notify.d/log", HOOK, 0o755)
    pair.both("chmod -x /etc/kisscluster/notify.d/mail && kc-notify --test && grep . /var/log/alarms", PATIENCE)
    is_healthy(pair)


def guest_that_tags_the_vlan_on_one_node_is_refused_on_both(pair, control):
    before = pair.both(NETWORK, PATIENCE)
    with pinging_guest(pair, "web2", 20) as pings:
        assert "web2.0 tags VLAN 20 itself" in add_vlan(control, expect=2)
        pings.assert_none_is_lost(60)
    assert pair.both(NETWORK, PATIENCE) == before


def vlan_is_added_without_a_lost_ping_or_an_alarm(pair, control):
    alarms, boots = pair.both("cat /var/log/alarms", PATIENCE), list(map(pair.boots, NODES))
    with ExitStack() as stack:
        targets = [pinging_guest(pair, vm) for vm in VMS] + [
            pinging(pair.net, virtual_node.mac(number, "production"), PRODUCTION[node])
            for number, node in enumerate(NODES, 1)]
        watched = [stack.enter_context(target) for target in targets]
        output = add_vlan(control)
        assert output.count("br20 is added on VLAN 20") == len(NODES) and "Reboot this node" not in output
        for pings in watched:
            pings.assert_none_is_lost(60)
    assert pair.both("kc-status -q && systemctl start kc-notify && cat /var/log/alarms", PATIENCE) == alarms
    assert list(map(pair.boots, NODES)) == boots


def second_run_changes_nothing(pair, control):
    before, top = pair.both(NETWORK, PATIENCE), control.top / "again"
    top.mkdir()
    assert NetworkPlay(pair, top, NODES).install(MANAGER, bridges=BRIDGES).count("changed=0") == len(NODES)
    assert pair.both(NETWORK, PATIENCE) == before


def guest_moves_into_the_vlan(pair, control):
    pair.both("sed -i s/br0/br20/ /etc/kisscluster/vm/web2.conf", PATIENCE)
    pair.run("node2", "kc-vm-stop web2 && kc-vm-start web2", PATIENCE)
    answers_in_the_vlan_on_both_nodes(pair)


def managers_accept_the_links(pair, control):
    pair.run("node1", "ifup --all", PATIENCE)
    pair.run("node2", "systemctl restart systemd-networkd", PATIENCE)  # as its upgrade does
    pair.wait_until("node2", "networkctl list prod.20 | grep 'enslaved *configured'")
    assert all("prod.20" in ports for ports in pair.both("ls /sys/class/net/br20/brif", PATIENCE))


def bridge_is_there_after_the_reboots(pair, control):
    pair.reboot(*NODES)
    answers_in_the_vlan_on_both_nodes(pair)


ACTS = (installation, guests, guest_that_tags_the_vlan_on_one_node_is_refused_on_both,
        vlan_is_added_without_a_lost_ping_or_an_alarm, second_run_changes_nothing, guest_moves_into_the_vlan,
        managers_accept_the_links, bridge_is_there_after_the_reboots)


@pytest.mark.hours
def test_vlan_is_added_while_guests_run(tmp_path) -> None:
    with closing(PairWithMembers(min(max(2, virtual.clock_factor()), MAX_CLOCK_FACTOR))) as pair:
        settings = {"kisscluster_network": MANAGER, "kisscluster_disks": [POOL], "kisscluster_accel": "kvm"}
        pair.play(ACTS, ControlMachine(pair, tmp_path, settings))

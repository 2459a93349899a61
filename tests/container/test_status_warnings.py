"""kc-status reports ordinary mistakes on both nodes before a failover suffers from them."""

from __future__ import annotations

import json
import random
import re
import time
from typing import NamedTuple

import pytest

from tests.container.conftest import runs, sample
from tests.lab import setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

SOON = 30  # seconds until both nodes report a mistake, or its repair
IDLE = 45  # seconds without kc-failover, after which that counts as a mistake
# Left out of the power loss test: a running guest has its display already, a power loss ends the mount, and after
# the other mistakes nothing tries a start
NOT_FOR_POWER_LOSS = {"display", "state-read-only", "stopped-but-for-the-heartbeat", "no-failover", "no-start"}
STATE = "/var/lib/kisscluster"


class Mistake(NamedTuple):
    """A command for one node or both, the text that kc-status must report, and the command that undoes it."""

    node: str
    typed: str
    reported: str
    undo: str
    delay: int = 0  # seconds


def edit(vm: str, line: str) -> tuple[str, str]:
    """Commands that add a line to a guest's configuration, and that remove it again."""
    file = f"/etc/kisscluster/vm/{vm}.conf"
    return f"cp {file} /root/{vm}.conf; echo {line!r} >> {file}", f"cp /root/{vm}.conf {file}"


def mistakes() -> dict[str, Mistake]:
    conf = setup.CONFIG
    one, two = (edit(vm, "vnc = 127.0.0.1:1") for vm in ("web1", "web2"))
    nosuch, quote, home, lone = (edit("web1", f"extra = {extra}") for extra in (
        "-device nosuch", "-smbios type=1,serial=Bob's", "-cdrom /root/cd.iso", "-cdrom /srv/cd.iso"))
    actors = " ".join(f"kc-failover.{kind}" for kind in ("path", "timer", "service"))
    return {
        "stopped-but-for-the-heartbeat": Mistake(
            "node2", "systemctl stop kisscluster.target; systemctl start kc-heartbeat", f"for {IDLE} s on node2",
            "systemctl start kisscluster.target", IDLE),
        "no-failover": Mistake("node2", f"systemctl mask --now {actors}", "kc-failover has not run",
                               f"systemctl unmask {actors}; systemctl start kisscluster.target {actors}", IDLE),
        "no-start": Mistake("node2", "systemctl mask kc-vm@web1", "on node2: kc-vm@web1.service is masked",
                            "systemctl unmask kc-vm@web1"),
        "another-secret": Mistake(
            "node2", "mv /etc/kisscluster/secret /root/; kc-keygen -q; systemctl restart kc-heartbeat",
            "uses another secret", "mv /root/secret /etc/kisscluster/; systemctl restart kc-heartbeat"),
        "another-port": Mistake("node2", "cd /etc/drbd.d; sed -i.bak s/:7790/:7795/ web1.res",
                                "files in /etc/drbd.d differ", "cd /etc/drbd.d; mv web1.res.bak web1.res"),
        "no-qemu": Mistake("node2", "mv /usr/bin/qemu-system-x86_64 /root/", "it needs /usr/bin/qemu-system-x86_64",
                           "mv /root/qemu-system-x86_64 /usr/bin/"),
        "state-read-only": Mistake(
            "node1", f"mount --bind {STATE} {STATE} && mount -o remount,bind,ro {STATE}", f"{STATE} is read-only",
            f"umount {STATE}"),
        "display": Mistake("both", f"{one[0]}; {two[0]}", "it listens on 127.0.0.1:5901, and so does web1",
                           f"{one[1]}; {two[1]}"),
        "quote": Mistake("both", quote[0], "key extra, value", quote[1]),
        "device": Mistake("both", nosuch[0], "'nosuch' is not a valid device model name", nosuch[1]),
        "image-in-a-home": Mistake("both", f"touch /root/cd.iso; {home[0]}", "/root/cd.iso'", home[1]),
        "image-on-one-node": Mistake("both", f"test $(hostname) = node2 || truncate -s 1M /srv/cd.iso; {lone[0]}",
                                     "could not start on node2: it needs /srv/cd.iso, which is not there", lone[1]),
        "bridge": Mistake("node2", "ip link set br0 name br7", "could not start on node2: there is no bridge br0",
                          "ip link set br7 name br0"),
        "typo": Mistake("node1", f"sed -i.bak 's/^ping = /ping /' {conf}", f"{conf}: ", f"mv {conf}.bak {conf}"),
        "paused": Mistake("node1", "kc-monitor web1 qmp stop", "the guest is halted, QEMU reports paused",
                          "kc-monitor web1 qmp cont"),
        "retired-while-it-runs": Mistake("both", "mv /etc/kisscluster/vm/web1.conf /root/",
                                         "not found, and the guest runs", "mv /root/web1.conf /etc/kisscluster/vm/"),
        "ping": Mistake("both", f"sed -i.bak 's/^ping = .*/ping = 192.0.2.99/' {conf}",
                        "kc-heartbeat works with an older configuration", f"mv {conf}.bak {conf}"),
    }


def problems(pair: ContainerPair, node: str) -> str:
    """The problems that kc-status reports on that node."""
    status = json.loads(pair.run(node, "kc-status --json", check=False).stdout)
    return "\n".join(f"{item['about']}: {item['text']}" for item in status["problems"])


def has_no_problem(pair: ContainerPair) -> bool:
    return not any(pair.run(node, "kc-status -q", check=False).returncode for node in NODES)


@pytest.mark.parametrize("name", sample(mistakes(), "another-port", "image-on-one-node"))
def test_both_nodes_report_an_administrators_mistake_until_it_is_undone(cluster: ContainerPair, name: str) -> None:
    mistake = mistakes()[name]
    where = NODES if mistake.node == "both" else (mistake.node,)
    for node in where:
        cluster.run(node, mistake.typed)
    try:
        for node in NODES:
            cluster.wait(lambda node=node: mistake.reported in problems(cluster, node), mistake.delay + SOON,
                         f"{node} reports it")
    finally:
        for node in where:
            cluster.run(node, mistake.undo)
    cluster.wait(lambda: has_no_problem(cluster), SOON, "both are healthy again")


def runs_on(pair: ContainerPair, vm: str) -> str:
    mark = f"test -e /run/kisscluster/local/running/{vm}"
    return next(node for node in NODES if not pair.run(node, mark, check=False).returncode)


def rehearse(pair: ContainerPair) -> None:
    """Do now what the next ticks would do: save a copy of the configuration, and rehearse all guests."""
    for node in NODES:
        pair.run(node, "kc-quorum -q; /usr/libexec/kisscluster/kc-housekeeping")
        pair.run(node, "kc-rehearse -q; test -e /run/kisscluster/kept")


def status_text(pair: ContainerPair, node: str) -> str:
    return pair.run(node, "kc-status", check=False).stdout


def migrates(pair: ContainerPair, node: str, vm: str) -> bool:
    return pair.run(node, f"kc-migrate {vm}", check=False).returncode == 0


def test_guest_migrates_with_the_settings_it_started_with_after_its_configuration_was_edited(
        cluster: ContainerPair) -> None:
    """The edit applies at the next start, and kc-status reports that."""
    for node in NODES:  # shortly after the first start, each saves a copy of the configuration
        cluster.wait(lambda node=node: cluster.run(node, "test -e /run/kisscluster/kept", check=False).returncode == 0,
                     SOON, f"{node} has kept it")
    typed, undo = edit("web1", "cpus = 2")
    for node in NODES:
        cluster.run(node, typed.replace("echo", "sed -i /^cpus/d /etc/kisscluster/vm/web1.conf; echo"))
    try:
        for node in NODES:
            cluster.wait(lambda node=node: "older definition" in status_text(cluster, node), SOON, f"{node} reports it")
        cluster.wait(lambda: has_no_problem(cluster), SOON, "that is no problem")
        here = runs_on(cluster, "web1")
        for node in (here, *(one for one in NODES if one != here)):
            # at once, or when the other node has ended its part of the last move
            cluster.wait(lambda node=node: migrates(cluster, node, "web1"), SOON, f"it leaves {node}")
        asked = cluster.run(here, "kc-monitor web1 qmp query-cpus-fast").stdout
        assert asked.count("cpu-index") == 1, asked
    finally:
        for node in NODES:
            cluster.run(node, undo)
    cluster.wait(lambda: has_no_problem(cluster), SOON, "both are healthy again")


def test_guests_tap_device_is_put_back_after_it_was_removed_from_its_bridge(cluster: ContainerPair) -> None:
    """`systemctl restart networking` creates the bridge anew, without its ports."""
    master = "readlink /sys/class/net/web1.0/master"
    here = runs_on(cluster, "web1")
    cluster.run(here, "ip link set web1.0 nomaster")
    assert not cluster.run(here, master, check=False).stdout
    cluster.wait(lambda: cluster.run(here, master, check=False).stdout.strip().endswith("/br0"), SOON, "it is back")


def test_guest_that_failed_for_a_missing_bridge_starts_again_once_the_bridge_is_back(cluster: ContainerPair) -> None:
    here = runs_on(cluster, "web1")
    cluster.run(here, "ip link set br0 name br7")
    try:
        cluster.wait(lambda: "there is no bridge br0" in problems(cluster, here), SOON, "it is reported")
        cluster.run(here, "systemctl kill --signal=KILL kc-vm@web1")
        cluster.wait(lambda: "failed again and again" in problems(cluster, here), SOON, "it stays down")
    finally:
        cluster.run(here, "ip link set br7 name br0")
    cluster.wait(lambda: runs(cluster, "web1", here), SOON, "it runs again")
    cluster.run(here, "systemctl start kc-notify.service")  # its last run may have seen the restarts
    cluster.wait(lambda: has_no_problem(cluster), SOON, "both are healthy again")


def test_kc_vm_start_fails_with_the_reason_if_qemu_cannot_start(cluster: ContainerPair) -> None:
    typed, undo = edit("web1", "extra = -device nosuch")
    for node in NODES:
        cluster.run(node, typed)
    try:
        home = "node1"
        cluster.run(home, "kc-vm-stop web1")
        done = cluster.run(home, "kc-vm-start web1 2>&1", check=False)
        assert done.returncode == 69 and "'nosuch' is not a valid device model name" in done.stdout, done
    finally:
        for node in NODES:
            cluster.run(node, undo)
    cluster.run(home, "kc-vm-start web1")
    cluster.wait(lambda: has_no_problem(cluster), SOON, "both are healthy again")


@pytest.mark.rare  # test_pair_faults has failovers beside mistakes
@pytest.mark.parametrize("seed", range(3))
def test_kc_status_predicts_whether_a_failover_succeeds_after_a_random_misconfiguration(
        cluster: ContainerPair, seed: int) -> None:
    """It must warn before a failover that fails, and must not warn before one that works."""
    vm, victim, survivor = "web1", "node1", "node2"
    table = {name: item for name, item in mistakes().items() if name not in NOT_FOR_POWER_LOSS}
    mistake = table[random.Random(seed).choice(sorted(table))]
    where = NODES if mistake.node == "both" else (mistake.node,)
    rehearse(cluster)
    for node in where:
        cluster.run(node, mistake.typed)
    try:
        rehearse(cluster)
        cluster.wait(lambda: mistake.reported in problems(cluster, survivor), SOON, "it is reported")
        reported = problems(cluster, survivor)
        warning = f"{vm}: could not start on ({survivor}|either)|{survivor} cannot start any guest"
        expects_success = not re.search(warning, reported)
        cluster.power_off(victim)
        moment = time.monotonic()
        if expects_success:
            cluster.wait(lambda: cluster.dots(vm).after(moment, survivor), SOON, f"{vm} boots there: {reported}")
        else:
            failed = f"test -e /run/kisscluster/local/failed/{vm}"
            cluster.wait(lambda: not cluster.run(survivor, failed, check=False).returncode,
                         SOON, f"{vm} fails: {reported}")
    finally:
        if not cluster.is_on(victim):
            cluster.power_on(victim)
        for node in where:
            cluster.run(node, mistake.undo, check=False)

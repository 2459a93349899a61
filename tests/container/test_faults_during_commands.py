"""One fault hits in the middle of a long command, and another half a minute later."""

from __future__ import annotations

import time

import pytest

from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.container.preparation import set_up_ssh
from tests.lab.container import DISK_MEBIBYTES, ContainerPair
from tests.lab.pair import NODES, VMS, wait

pytestmark = pytest.mark.hours

BETWEEN, LONGEST = 30, 60  # seconds
STORE = "/srv/backup"
BEFORE = {"restore": f"mkdir -p {STORE} && kc-backup web1 {STORE}", "rollback": "kc-snapshot web1"}
# The command for node1, and a node with a check that succeeds while the command is under way
LINES = {
    "restore": (f"kc-restore --yes {STORE}/web1_*", "node2", "pgrep -f '^flock .*web1:restore'"),
    "configure": ("kc-configure", "node2", "pgrep -f '^flock .*configure'"),
    "comparison": ("kc-compare web1", "node1", "test -e /run/kisscluster/local/comparing"),
    "rollback": ("kc-rollback --yes web1", "node1", "grep ^yes /run/kisscluster/local/unfinished/web1"),
    "move": ("kc-migrate web1", "node1", "test -e /run/kisscluster/local/outgoing/web1"),
}
STOPS = ("restore", "rollback")  # a guest whose disks are half written stays down


@pytest.fixture
def pair(cluster: ContainerPair) -> ContainerPair:
    """root's shell prints a greeting, which commands that come by ssh must tolerate."""
    if cluster.run("node1", "test -e /root/.bashrc.greets", check=False).returncode:
        set_up_ssh(cluster)
        cluster.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [{DISK_MEBIBYTES - 1}M]\n")
        for vm, settings in VMS.items():
            cluster.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", f"node: {settings.home}\n")
        for node in NODES:
            cluster.run(node, "echo 'echo Welcome' | tee /root/.bashrc > /root/.bashrc.greets")
    return cluster


def cause_fault(pair: ContainerPair, fault: str, pid: str) -> None:
    what, _, node = fault.partition(" ")
    if what == "kill":
        pair.run("node1", f"kill -KILL {pid}", check=False)
    if what == "storage":
        pair.cable(node, "storage", False)
    if what in ("off", "reboot"):
        pair.power_off(node)
    if what in ("on", "reboot"):
        pair.power_on(node)


def leftovers(pair: ContainerPair) -> str:
    """The processes and state files of these commands on the nodes that are on, including locks held for the peer."""
    probe = ("pgrep -af '^flock |[k]c-(restore|configure|compare|rollback|migrate)'; cd /run/kisscluster &&"
            " ls -d local/comparing local/outgoing/* local/incoming/* 2> /dev/null")
    return "".join(pair.run(node, probe, check=False).stdout for node in NODES if pair.is_on(node))


@pytest.mark.parametrize(("command", "first", "second"), [
    ("restore", "off node1", "reboot node2"),
    pytest.param("restore", "kill", "storage node1", marks=pytest.mark.hours),
    pytest.param("configure", "off node1", "on node1", marks=pytest.mark.hours),
    pytest.param("comparison", "off node2", "on node2", marks=pytest.mark.hours),
    pytest.param("rollback", "off node1", "on node1", marks=pytest.mark.hours),
    pytest.param("move", "off node2", "on node2", marks=pytest.mark.hours),
])
def test_long_running_command_leaves_no_process_or_lock_waiting_after_two_faults_in_a_row(
        pair: ContainerPair, command: str, first: str, second: str) -> None:
    pair.net.narrow("node2", "storage", command == "move")
    pair.run("node1", BEFORE.get(command, "true"), timeout=120)
    line, node, probe = LINES[command]
    pid = pair.run("node1", f"setsid {line} > /root/output 2>&1 & echo $!").stdout.strip()
    wait(lambda: not pair.run(node, probe, check=False).returncode, LONGEST, f"{line} is in the middle", 0.01)
    pair.run("node1", f"kill -STOP {pid}")  # so that a slow machine strikes in time
    struck = time.monotonic()
    cause_fault(pair, first, pid)
    if pair.is_on("node1"):
        pair.run("node1", f"kill -CONT {pid}", check=False)
    if first in ("off node1", "kill") or (command, first) == ("comparison", "off node2"):
        wait(lambda: not leftovers(pair), BETWEEN, "its processes have ended")
    ended = time.monotonic() - struck
    time.sleep(max(0.0, BETWEEN - ended))
    struck = time.monotonic()
    cause_fault(pair, second, pid)
    wait(lambda: not leftovers(pair), LONGEST, "nothing waits")
    if command not in STOPS:
        alive = [node for node in NODES if pair.is_on(node)]
        wait(lambda: any(pair.dots("web1").after(struck, node) for node in alive), LONGEST, "its guest runs")
    print(f"{command}, {first}, {second}: {ended:.0f} s, {time.monotonic() - struck:.0f} s")

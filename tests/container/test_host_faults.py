"""A host that is not well: what fails beside us must not reach the guests."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.container.checks import CALM, nothing_lost, since, steady
from tests.lab.container import ContainerPair
from tests.lab.pair import VMS
from tests.scenario.faults import RUN, fill, free

# Whoever speaks to it as syslog(3), systemd and logger(1) do waits from now on
HANG = """\
kill -STOP $(pidof systemd-journald)
python3 - <<'END'
import socket
for kind, path in (socket.SOCK_DGRAM, "/dev/log"), (socket.SOCK_STREAM, "/run/systemd/journal/stdout"):
    try:
        while True:
            out = socket.socket(socket.AF_UNIX, kind)
            out.setblocking(False)
            out.connect(path)
            out.send(b"x")
    except BlockingIOError:
        pass
END
"""

OLD = """\
global { usage-count no; }
common { handlers {
  pri-on-incon-degr "touch /root/ran; echo b > /proc/sysrq-trigger ; reboot -f"; pri-lost-after-sb "touch /root/ran";
} }
"""


ILL = {"journal": (HANG, "kill -CONT $(pidof systemd-journald)"), "run": (fill("/run", 0), free("/run"))}


@pytest.fixture(params=ILL)
def ill(cluster: ContainerPair, request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    """A healthy pair; on node2 the journal hangs, and nothing more fits into its sockets; or /run is full."""
    begin, end = ILL[request.param]
    cluster.run("node2", begin)
    yield cluster
    cluster.run("node2", end)


def test_it_freezes_no_guest(ill: ContainerPair) -> None:
    start = time.monotonic()
    ill.cable("node1", "storage", False)
    ill.wait(lambda: "WFConnection" in ill.run("node2", "cat $KC_PROC_DRBD").stdout, 8, "DRBD notices")
    for vm, settings in VMS.items():
        ill.wait(since(ill, vm, time.monotonic() + 0.2, settings.home), 8, f"{vm} goes on")
        steady(ill, vm, start, 6.0)
    ill.cable("node1", "storage", True)


def test_it_stops_no_takeover(ill: ContainerPair) -> None:
    start = time.monotonic()
    ill.power_off("node1")
    for vm in VMS:
        ill.wait(since(ill, vm, start + CALM, "node2"), 12, f"{vm} runs on node2")
        nothing_lost(ill, vm, "node2")


def test_full_state_files_leave_no_guest_down(cluster: ContainerPair) -> None:
    """systemd tries a start three times in three seconds, and it is no failure of the guest."""
    cluster.power_off("node1")
    begun = "grep -q '10: cs:WFConnection ro:Primary' $KC_PROC_DRBD"
    cluster.wait(lambda: not cluster.run("node2", begun, check=False).returncode, 12, "web1's disk is primary on node2")
    cluster.run("node2", fill(RUN))
    cluster.run("node2", "systemctl kill -s KILL kc-vm@web1")
    waits = "journalctl -u kc-vm@web1 -o cat | grep -q 'its start is delayed'"
    try:
        cluster.wait(lambda: not cluster.run("node2", waits, check=False).returncode, 12, "it waits for room")
    finally:
        cluster.run("node2", free(RUN))
    there_is_room = time.monotonic()
    cluster.wait(since(cluster, "web1", there_is_room + 1, "node2"), 12, "web1 runs on node2")
    assert cluster.run("node2", "ls /run/kisscluster/local/failed").stdout == ""


def test_a_disk_that_is_being_filled_resets_no_node(cluster: ContainerPair) -> None:
    """Called as the kernel calls it, with the file that Debian had for years."""
    boots = cluster.boots("node2")
    kept = cluster.read("node2", "/etc/drbd.d/global_common.conf")
    cluster.write("node2", "/etc/drbd.d/global_common.conf", OLD)
    try:
        helper = "$(cat $KC_USERMODE_HELPER)"
        cluster.run("node2", f"{helper} pri-on-incon-degr minor-10 <&- >&- 2>&-; test ! -e /root/ran")
        cluster.run("node2", f"{helper} pri-lost-after-sb minor-10 <&- >&- 2>&-; test -e /root/ran")
        assert "pri-on-incon-degr would stop node2" in cluster.run("node2", "kc-doctor", check=False).stdout
    finally:
        cluster.write("node2", "/etc/drbd.d/global_common.conf", kept)
    assert cluster.boots("node2") == boots

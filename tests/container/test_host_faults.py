"""Faults of a node's own system, such as a hung journal or a full /run, must not harm the guests."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.container.checks import MAX_PAUSE, assert_no_write_lost, assert_ran_at_home, wrote_since
from tests.lab.container import ContainerPair
from tests.lab.pair import VMS
from tests.scenario.faults import RUN, fill, free

# Stops journald and fills its sockets, so that syslog(3), systemd and logger(1) block
HANG_JOURNAL = """\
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

OLD_DEBIAN_HANDLERS = """\
global { usage-count no; }
common { handlers {
  pri-on-incon-degr "touch /root/ran; echo b > /proc/sysrq-trigger ; reboot -f"; pri-lost-after-sb "touch /root/ran";
} }
"""


FAULTS = {"journal": (HANG_JOURNAL, "kill -CONT $(pidof systemd-journald)"), "run": (fill("/run", 0), free("/run"))}


@pytest.fixture(params=FAULTS)
def faulty(cluster: ContainerPair, request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    """A healthy pair, except that node2's journal hangs or its /run is full."""
    begin, end = FAULTS[request.param]
    cluster.run("node2", begin)
    yield cluster
    cluster.run("node2", end)


@pytest.mark.hours  # in CI, the next test runs the fence handler beside both faults
def test_hung_journal_or_full_run_directory_freezes_no_guest_when_the_storage_link_fails(faulty: ContainerPair) -> None:
    start = time.monotonic()
    faulty.cable("node1", "storage", False)
    faulty.wait(lambda: "WFConnection" in faulty.run("node2", "cat $KC_PROC_DRBD").stdout, 8, "DRBD notices")
    for vm, settings in VMS.items():
        faulty.wait(wrote_since(faulty, vm, time.monotonic() + 0.2, settings.home), 8, f"{vm} continues")
        assert_ran_at_home(faulty, vm, start, 6.0)
    faulty.cable("node1", "storage", True)


def test_hung_journal_or_full_run_directory_does_not_block_a_failover(faulty: ContainerPair) -> None:
    start = time.monotonic()
    faulty.power_off("node1")
    for vm in VMS:
        faulty.wait(wrote_since(faulty, vm, start + MAX_PAUSE, "node2"), 12, f"{vm} runs on node2")
        assert_no_write_lost(faulty, vm, "node2")


@pytest.mark.hours  # CI has the scenario state-directory-full-while-a-guest-starts
def test_guest_starts_once_a_full_run_directory_has_room_again(cluster: ContainerPair) -> None:
    """systemd tries three starts in three seconds. That must not count as a failure of the guest."""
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
    cluster.wait(wrote_since(cluster, "web1", there_is_room + 1, "node2"), 12, "web1 runs on node2")
    assert cluster.run("node2", "ls /run/kisscluster/local/failed").stdout == ""


def test_drbd_handler_that_would_reset_the_node_is_not_run(cluster: ContainerPair) -> None:
    """The helper is called as the kernel calls it, with the handlers that Debian shipped for years."""
    boots = cluster.boots("node2")
    kept = cluster.read("node2", "/etc/drbd.d/global_common.conf")
    cluster.write("node2", "/etc/drbd.d/global_common.conf", OLD_DEBIAN_HANDLERS)
    try:
        helper = "$(cat $KC_USERMODE_HELPER)"
        cluster.run("node2", f"{helper} pri-on-incon-degr minor-10 <&- >&- 2>&-; test ! -e /root/ran")
        cluster.run("node2", f"{helper} pri-lost-after-sb minor-10 <&- >&- 2>&-; test -e /root/ran")
        assert "pri-on-incon-degr would stop node2" in cluster.run("node2", "kc-doctor", check=False).stdout
    finally:
        cluster.write("node2", "/etc/drbd.d/global_common.conf", kept)
    assert cluster.boots("node2") == boots

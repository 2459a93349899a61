"""The filters that a backup puts into a real QEMU. docs/dev/platform.md, "Backups", lists what can crash it."""

import os
import threading
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.marks import needs_realtime, needs_root
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import MIB, SIZES, BusyGuest, Guest

pytestmark = needs_root


@pytest.fixture
def guest_type() -> type[Guest]:
    """Most of these crashes need a request in flight."""
    return BusyGuest


@pytest.mark.hours
def test_qemu_survives_repeated_attach_and_detach_of_the_backup_filter_while_the_guest_writes(
        node: FakeNode, guest: Guest, target: Path) -> None:
    over = threading.Event()

    def write() -> None:
        while not over.is_set():
            guest.io(0, "write -P 3 8M 4M")
    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(20):
            with Qmp(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp) as still:
                block_filters.attach_backup(still, block_filters.disks(qmp), str(target))
            block_filters.detach_backup(lambda: Qmp(f"{guest.where}/qmp", 30))
    finally:
        over.set()
        writer.join()
    assert guest.is_unharmed()


@pytest.mark.hours
def test_qemu_survives_if_a_disk_is_switched_to_the_block_node_that_it_already_uses(
        node: FakeNode, guest: Guest) -> None:
    with Qmp(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp) as still:
        for disk in block_filters.disks(qmp):
            still.write_to(disk, disk.node)
    assert guest.is_unharmed()


def test_backup_fails_if_a_disk_grows_just_before_its_filter_is_attached(
        node: FakeNode, guest: Guest, target: Path) -> None:
    """The file for its old blocks would be too small for a write at the new end."""
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        found = block_filters.disks(qmp)
        os.truncate(guest.disks[0], SIZES[0] + MIB)
        qmp.request("block_resize", {"node-name": "disk0", "size": SIZES[0] + MIB})
        with pytest.raises(Failure, match="has just grown"), block_filters.at_rest(qmp) as still:
            block_filters.attach_backup(still, found, str(target))
    guest.io(0, f"write -P 3 {SIZES[0]} 512")
    block_filters.detach_backup(lambda: Qmp(f"{guest.where}/qmp", 30))
    assert guest.is_unharmed()


@needs_realtime
def test_qemus_io_threads_have_real_time_priority_only_while_a_backup_pauses_the_guest(guest: Guest) -> None:
    threads = [thread["thread-id"] for thread in guest.ask("query-iothreads")]
    policies = {}

    class Watched(Qmp):
        def execute(self, command: str, fds: tuple[int, ...] = (), /, **arguments: object) -> dict[str, Any]:
            policies[command] = [os.sched_getscheduler(thread) for thread in threads]
            return super().execute(command, fds, **arguments)

    with Watched(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp):
        pass
    assert policies["stop"] == [os.SCHED_RR | os.SCHED_RESET_ON_FORK] * 2
    assert policies["cont"] == [os.SCHED_OTHER] * 2


def test_backup_interrupted_before_it_pauses_the_guest_leaves_the_guest_running(guest: Guest) -> None:
    class Interrupted(Qmp):
        def items(self, command: str, **arguments: object) -> list[dict[str, Any]]:
            raise Signalled(Exit.AGAIN, "interrupted")

    with pytest.raises(Signalled), Interrupted(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp):
        pass
    assert guest.running()

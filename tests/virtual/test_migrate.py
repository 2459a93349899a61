"""A running guest migrates on the real DRBD."""

from __future__ import annotations

import re
import time
from statistics import median

from tests.lab.held_disk import assert_guest_waits_for_its_disk
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import VMS, command_seconds, other
from tests.lab.virtual import VirtualPair
from tests.virtual.conftest import SharedPair

VM, TIMES = "web1", 20
MOVE = 120.0  # seconds; under tcg most of it is the start of commands and of a QEMU
# The pause, in runs of kc-status. It takes five or six on User-Mode Linux; a wait for a tick would add fifteen.
MEDIAN_PAUSE, LONGEST_PAUSE = 8, 16
REPORTED_PAUSE = re.compile(r"was paused for at most ([\d.]+) s")


def is_secondary(pair: VirtualPair, node: str) -> bool:
    return pair.run(node, f"drbdadm role {VM}").stdout.startswith("Secondary/")


def test_guest_migrates_twenty_times_without_a_reboot_or_a_lost_write(shared: SharedPair) -> None:
    pair, node = shared.take(), VMS[VM].home
    shared.spoiled = True
    mark(pair, node, VM)
    dots, reported, pauses, commands = pair.dots(VM), [], [], []
    start = time.monotonic()
    for _ in range(TIMES):
        began = time.monotonic()
        done = pair.run(node, f"kc-migrate {VM}", MOVE)
        reported += REPORTED_PAUSE.findall(done.stderr)
        node, moved = other(node), time.monotonic()
        pair.wait(lambda since=moved, there=node: dots.after(since, there), 10, f"{VM} counts on {node}")
        pair.wait(lambda there=node: is_secondary(pair, other(there)), 10, f"{VM} is Secondary where it was")
        pauses.append(dots.longest_pause(began))
        commands.append(command_seconds(pair, node))
    pause, longest, slow = median(pauses), dots.longest_pause(start), median(commands)
    print(f"median pause {pause:.1f} s, longest {longest:.1f} s, a command {slow:.1f} s; reported: {reported}")
    assert len(reported) == TIMES
    assert marked(pair, node, VM), "it has booted"
    assert pause < max(2.0, MEDIAN_PAUSE * slow)
    assert longest < max(2.0, LONGEST_PAUSE * slow)
    pair.run(node, f"kc-vm-stop {VM}", MOVE)
    for copy in (node, other(node)):
        missing = pair.counter(copy, VM) - pair.acknowledged(VM)
        # the guest may have stopped before it reported its last write
        assert missing in (0, 1), f"{copy}: {missing} unreported writes"


def test_guest_keeps_running_while_another_program_holds_its_disk_open(shared: SharedPair) -> None:
    pair = shared.take()
    shared.spoiled = True
    assert_guest_waits_for_its_disk(pair)

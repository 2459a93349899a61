"""The judge of whole disks, with what the real guest has written."""

import subprocess
from itertools import islice
from pathlib import Path

import pytest

from tests.cuts import judge
from tests.cuts.judge import BLOCK, BLOCKS, content, lost_blocks, place
from tests.cuts.plan import DECK, trials
from tests.lab import setup


def test_guest_has_written_each_block_that_it_reports_as_flushed(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    empty = setup.boot_sector("numbering_guest.s", blocks=BLOCKS, stride=judge.STRIDE, ticks=1).ljust(16 << 20, b"\0")
    disk.write_bytes(empty)
    command = "timeout 300 qemu-system-x86_64 -M q35 -m 32 -nodefaults -display none -serial stdio -drive".split()
    with subprocess.Popen([*command, f"file={disk},format=raw,if=virtio"], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, text=True) as qemu:
        assert qemu.stdout
        boots = judge.flushes(qemu.stdout.read(3 * 17).split("."))
        qemu.terminate()
    assert lost_blocks(disk.read_bytes(), boots) == []
    assert len(lost_blocks(empty, boots)) == 24


FIRST = 5 * BLOCKS  # all numbers below share one block
CONTENTS = {
    "the flushed write": (content(FIRST, FIRST), False),
    "a later write": (content(FIRST, FIRST + BLOCKS), False),
    "a higher number of an earlier boot": (content(2 * FIRST, 2 * FIRST), True),
    "half of the write": (content(FIRST, FIRST)[:512].ljust(BLOCK, b"\0"), True),
    "another block's write": (content(FIRST, FIRST + 1), True),
    "zeroes": (bytes(BLOCK), True),
}


@pytest.mark.parametrize("name", CONTENTS)
def test_block_is_lost_unless_it_holds_its_flushed_write_or_a_later_one(name: str) -> None:
    found, is_lost = CONTENTS[name]
    boots = {2 * FIRST: 2 * FIRST + 1, FIRST: FIRST + 1}
    assert lost_blocks(bytes(BLOCK) + found, boots) == ([place(FIRST)] if is_lost else [])


def test_copies_differ_by_their_last_byte() -> None:
    assert judge.differing_blocks(bytes(3 * BLOCK), bytes(3 * BLOCK - 1) + b"!") == {2}


def test_kernel_log_is_searched_for_bugs() -> None:
    bug = "[ 9.1] kernel BUG at lib/lru_cache.c:42!"
    assert judge.kernel_faults(f"[ 1.0] DEBUG on\n{bug}\n[ 9.2] drbd web1: PingAck did not arrive\n") == [bug]


def test_seed_decides_the_trials() -> None:
    one, again, other = (list(islice(trials(seed), len(DECK))) for seed in (1, 1, 2))
    assert one == again != other

"""The disks that forget, with QEMU's own client."""

import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.lab.forgetting import PATIENCE, ForgettingDisks
from tests.lab.forgetting_plugin import BLOCK
from tests.lab.pair import wait


def after_power_loss(seed: int) -> tuple[bytes, int]:
    """40 blocks get a 1 and a flush. The last 20 then get a 2 and a 3. Return each block's value, and the losses."""
    steps = ["write -P 1 0 160k", "flush", "write -P 2 80k 80k", "write -P 3 80k 80k", "sigraise 9"]
    with TemporaryDirectory() as folder:  # short enough for a socket
        disk = Path(folder, "disk.raw")
        disk.write_bytes(bytes(40 * BLOCK))
        disks = ForgettingDisks([disk], str(seed))
        commands = [f"--cmd={step}" for step in steps]
        subprocess.run(["qemu-io", "--format=raw", "--cache=writeback", *commands, disks.address(disk)])
        lost = disks.lose_power()["disk"]
        return disk.read_bytes()[::BLOCK], lost


def test_delayed_flush_stores_nothing_if_the_power_fails_meanwhile() -> None:
    with TemporaryDirectory() as folder:
        disk = Path(folder, "disk.raw")
        disk.write_bytes(bytes(BLOCK))
        disks = ForgettingDisks([disk], "1")
        disks.delay_flushes("disk", 600)
        command = ["qemu-io", "--format=raw", "--cache=writeback", "--cmd=write -P 1 0 4k", "--cmd=flush"]
        with subprocess.Popen([*command, disks.address(disk)]) as client:
            wait(lambda: disk.read_bytes()[0], PATIENCE, "the write")
            with pytest.raises(subprocess.TimeoutExpired):
                client.wait(0.5)
            client.kill()
        assert disks.lose_power() == {"disk": 1} and disk.read_bytes() == bytes(BLOCK)


def test_disk_keeps_flushed_blocks_and_loses_a_seeded_part_of_the_others() -> None:
    results = [after_power_loss(seed) for seed in (1, 2, 3, 1)]
    for values, lost in results:
        assert set(values[:20]) == {1}
        assert 0 < lost == 20 - values.count(3)
    assert {value for values, _ in results for value in values[20:]} == {1, 2, 3}
    assert results[0] == results[3] and len(set(results)) == 3

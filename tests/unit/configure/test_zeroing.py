"""New volumes are zeroed where the device can do that without writing."""

import os
import subprocess
from collections.abc import Iterator
from math import inf
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kisscluster.base import clock
from kisscluster.base.run import Completed, Runner
from kisscluster.configure import disks, zeroing
from tests.lab.host import require

MIB = 1 << 20
SIZE = 64 * MIB
CALL: Any = SimpleNamespace(runner=Runner(dry=False, verbose=False, timeout=60))


@pytest.fixture
def volume(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A used device as /dev/vg0/web1. A loop device can unmap on a tmpfs, but not on a ramfs."""
    require("namespaces")
    if not os.path.exists("/dev/loop-control"):
        pytest.skip("this machine has no loop devices")
    below, link = tmp_path / "below", tmp_path / "dev/vg0/web1"
    for folder in (below, link.parent):
        folder.mkdir(parents=True)
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    monkeypatch.setattr(disks, "change", lambda *_: None)  # LVM's commands
    subprocess.run(["mount", "-t", request.param, "none", below], check=True)
    try:
        (below / "file").write_bytes(b"old " * (SIZE // 4))
        device = subprocess.check_output(["/sbin/losetup", "--find", "--show", below / "file"], text=True).strip()
        with open(device, "rb"):
            subprocess.run(["/sbin/losetup", "--detach", device], check=True)  # as soon as it is closed
            link.symlink_to(device)
            yield link
    finally:
        subprocess.run(["umount", "--lazy", below], check=True)


@pytest.mark.parametrize(("volume", "left"), [("tmpfs", 0), ("ramfs", SIZE - disks.CLEARED)], indirect=["volume"])
def test_new_volume_is_zeroed_completely_if_the_device_can_unmap_and_otherwise_only_in_part(
        volume: Path, left: int) -> None:
    assert disks.create(CALL, "/dev/vg0/web1", SIZE, begun=False, deadline=inf) == (left == 0)
    assert SIZE - volume.read_bytes().count(0) == left


@pytest.mark.parametrize("volume", ["tmpfs"], indirect=True)
def test_enlarged_volume_keeps_its_data_and_its_new_space_is_zeroed(
        volume: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lengths = iter([8 * MIB])
    monkeypatch.setattr(disks, "_length", lambda _: next(lengths, SIZE))
    assert disks.enlarge(CALL, "/dev/vg0/web1", SIZE, inf)
    assert volume.read_bytes() == (b"old " * (2 * MIB)).ljust(SIZE, b"\0")


@pytest.mark.parametrize(("status", "zeroed"), [(0, 120e9), (1, 0)], ids=["writes the zeroes", "has only TRIM"])
def test_zeroing_of_2_tb_gives_up_within_minutes_and_returns_how_far_it_came(
        monkeypatch: pytest.MonkeyPatch, status: int, zeroed: float) -> None:
    seconds = [0.0]

    def fallocate(*argv: str, timeout: float) -> Completed:
        seconds.append(int(argv[3].removeprefix("--length=")) / 200e6)
        return Completed(status, "", "")

    monkeypatch.setattr(zeroing, "can_unmap", lambda _: True)
    monkeypatch.setattr(clock, "monotonic", lambda: sum(seconds))
    monkeypatch.setattr(CALL.runner, "do", fallocate)
    reached = zeroing.zero_if_cheap(CALL, "/dev/vg0/web1", 0, 2 * 10**12, zeroing.TIMEOUT)
    assert reached == pytest.approx(zeroed, rel=0.05) and sum(seconds) < 11 * 60


@pytest.mark.parametrize("volume", ["tmpfs"], indirect=True)
def test_metadata_that_drbd_moves_to_the_new_end_during_a_long_zeroing_survive(
        volume: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    run, lengths, moves = CALL.runner.do, iter([8 * MIB]), iter([b"DRBD"])

    def reconnect_after_first_piece(*argv: str, timeout: float) -> Any:
        done = run(*argv, timeout=timeout)
        with volume.open("r+b") as stream:
            stream.seek(SIZE - 4)
            stream.write(next(moves, b""))
        return done

    monkeypatch.setattr(zeroing, "PIECE", 20 * MIB)
    monkeypatch.setattr(disks, "_length", lambda _: next(lengths, SIZE))
    monkeypatch.setattr(CALL.runner, "do", reconnect_after_first_piece)
    assert disks.enlarge(CALL, "/dev/vg0/web1", SIZE, inf)
    new_space = volume.read_bytes()[8 * MIB:]
    assert (new_space[-4:], new_space.count(0)) == (b"DRBD", len(new_space) - 4)

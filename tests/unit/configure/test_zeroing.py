"""Zeroing on real block devices."""

import os
import subprocess
from collections.abc import Iterator
from math import inf
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kisscluster.base.run import Runner
from kisscluster.configure import zeroing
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


@pytest.mark.parametrize(("volume", "unmaps"), [("tmpfs", True), ("ramfs", False)], indirect=["volume"])
def test_range_is_zeroed_on_any_device_and_written_only_if_that_cannot_unmap(
        volume: Path, unmaps: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    writes, pwrite = [], os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda fd, data, start: writes.append(len(data)) or pwrite(fd, data, start))
    monkeypatch.setattr(zeroing, "PIECE", 20 * MIB)
    assert zeroing.zero_backwards(CALL, "/dev/vg0/web1", 8 * MIB, SIZE - MIB, inf) == 8 * MIB
    assert volume.read_bytes() == (b"old " * (2 * MIB)).ljust(SIZE - MIB, b"\0") + b"old " * (MIB // 4)
    assert (sum(writes), max(writes, default=0)) == ((0, 0) if unmaps else (55 * MIB, zeroing.BLOCK))


@pytest.mark.parametrize("volume", ["ramfs"], indirect=True)
def test_zeroes_are_written_if_the_device_offers_only_trim_and_the_deadline_ends_that_after_one_piece(
        volume: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zeroing, "can_unmap", lambda _: True)
    monkeypatch.setattr(zeroing, "PIECE", 20 * MIB)
    assert zeroing.zero_backwards(CALL, "/dev/vg0/web1", 0, SIZE, 0) == 44 * MIB
    assert volume.read_bytes() == (b"old " * (11 * MIB)).ljust(SIZE, b"\0")

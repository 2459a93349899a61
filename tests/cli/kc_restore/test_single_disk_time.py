"""A large disk beside it does not slow the restore of the first. Run with -s to see the times."""

import random
import resource
import time
from contextlib import ExitStack, closing
from pathlib import Path
from typing import IO

import pytest

from tests.cli import forked
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import MIB, HaltedGuest
from tests.cli.stores import Site

GIB, ROUNDS, LIMIT = 1 << 30, 3, 1.2


class Alone(HaltedGuest):
    sizes: tuple[int, ...] = (GIB,)

    def fill(self, disk: IO[bytes], size: int) -> None:
        """The files are sparse. The large disk has four times the data, so that reading it would show in any store."""
        noise = random.Random(size)
        disk.writelines(noise.randbytes(MIB) for _ in range(64 if size == GIB else 256))
        disk.truncate(size)


class Beside(Alone):
    sizes = (GIB, 20 * GIB)


class SparseSite(Site):
    def reset_devices(self) -> None:
        self.devices = self.node.volumes("web1", dict.fromkeys(range(len(self.guest.sizes)), MIB), 21)
        for device, size in zip(self.devices.values(), self.guest.sizes, strict=True):
            with device.open("r+b") as disk:
                disk.truncate(size)


def timed(site: Site, *options: str) -> tuple[float, float]:
    """The processor's seconds, and the clock's."""
    site.reset_devices()
    before, begun = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.monotonic()
    done = site.restore("web1", *options)
    seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before, time.monotonic() - begun
    assert done.returncode == 0, done.stderr
    with site.devices[0].open("rb") as restored, site.guest.disks[0].open("rb") as original:
        assert restored.read(65 * MIB) == original.read(65 * MIB)
    return seconds


@needs_root
@pytest.mark.hours
@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_restore_of_1_gib_beside_20_gib_takes_little_longer_than_alone(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    """The limit applies to the processor's time, because the clock's depends on the machine's other work."""
    monkeypatch.setattr(forked, "LONGEST", 3600)  # for the backup of the large disk
    with ExitStack() as opened:
        sites = []
        for guest in (Alone, Beside):
            (folder := tmp_path / guest.__name__).mkdir()
            sites.append(site := opened.enter_context(closing(SparseSite(FakeNode(folder), kind, guest))))
            site.back_up()
            site.stop()
        rounds = [(*timed(sites[0]), *timed(sites[1], "--disk", "0")) for _ in range(ROUNDS)]
    alone, alone_clock, beside, beside_clock = map(min, zip(*rounds, strict=True))
    print(f"{kind}: processor {beside:.2f} s to {alone:.2f} s; clock {beside_clock:.2f} s to {alone_clock:.2f} s")
    assert beside <= LIMIT * alone

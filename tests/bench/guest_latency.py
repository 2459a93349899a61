"""What the pair's own work costs its guests, on the kernel's DRBD. The programs of one_kernel/ measure it."""

from __future__ import annotations

import json
import re
import statistics
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from kisscluster.cluster.decide.drbd_config import options
from kisscluster.images.copying import CONVERT
from tests.lab import counted_machine

GUESTS, LINK = 20, 112.2  # the second: MiB/s of TCP's payload at 1 Gbit/s
PASSED_ON = re.compile(r"common (disk|net) (al-extents|c-.*|resync-rate|max-buffers|ping-.*|timeout|connect-int)")
# One emulated processor works for both nodes, so sha256 would be the limit.
HASHES = {"checksums": "--csums-alg=crc32c", "comparison": "--verify-alg=crc32c"}
DISK, IMAGE = "/dev/drbd0", "/dev/mapper/image"


class Case(NamedTuple):
    job: str  # a function of one_kernel/jobs.py
    concerned: int = 1  # the guests on whose disks it works
    command: list[str] | None = None
    sizes: list[int] = [4096] * GUESTS  # MiB
    rotating: bool = False
    pause: float = 0.1  # mean seconds between a guest's writes; 0: the guests are idle
    warm_up: float = 1.0
    seconds: float = 3.0  # 0: until the resync ends
    seed: int = 0  # of the guests' pauses


class Result(NamedTuple):
    seconds: float
    speed: float  # the job's MiB/s
    load: float  # of the emulated processor
    concerned: list[float]  # milliseconds of each write
    others: list[float]

    def __str__(self) -> str:
        groups = {"the job's guests": self.concerned, "others": self.others}
        waits = [f"{name} {statistics.median(times):.1f} / {sorted(times)[len(times) * 99 // 100]:.0f} ms"
                 for name, times in groups.items() if times]
        return ", ".join([*waits, f"{self.speed:.1f} MiB/s for {self.seconds:.1f} s", f"processor {self.load:.0%}"])


QUIET, FULL_RESYNC = "a quiet pair", "a full resync"
BENCH = ["qemu-img", "bench", "-fraw", "-tnone", "-n", "-s1M", DISK]
AFTER_CRASH = Case("checksums", 10, sizes=[384] * GUESTS, warm_up=4, seconds=4)
ALL_RESYNC, RUNS = Case("resync", GUESTS, warm_up=4, seconds=6), 3
BOOTS = [
    {
        QUIET: Case("quiet", 0),
        "a migration's stream": Case("stream", 0),
        "an import": Case("from_image", command=[*CONVERT, "-fraw", IMAGE, DISK]),
        "a backup without pauses": Case("program", command=[*BENCH, "-d4"]),
        "a neighbour that writes": Case("program", command=[*BENCH, "-d32", "-w"]),
    },
    {FULL_RESYNC: ALL_RESYNC},
    {"a resync after a crash": AFTER_CRASH},
    {"a comparison": Case("comparison", warm_up=4)},
]
WHOLE = Case("resync", sizes=[1024], warm_up=0, seconds=0)
RESYNCS = {
    "one idle disk": WHOLE._replace(pause=0),
    "one busy disk": WHOLE._replace(pause=0.005),
    "twenty unlike disks": WHOLE._replace(concerned=GUESTS, sizes=[512, 256, 128, *range(16, 84, 4)]),
    "ten disks with checksums": AFTER_CRASH,
    "twenty on a hard disk": Case("resync", GUESTS, sizes=[256] * GUESTS, rotating=True, pause=1, warm_up=6, seconds=8),
}
DEFAULTS = "common { net { connect-int 1; } }"
OF_0_7 = """common {
  disk { al-extents 6433; c-max-rate 125M; c-min-rate 41M; c-fill-target 1M; }
  net { max-buffers 8000; ping-int 1; ping-timeout 5; timeout 30; connect-int 1; }
}"""


def arguments(common: str, job: str) -> dict[str, str]:
    """drbdsetup's options for a global_common.conf."""
    sections = {"disk": "", "net": HASHES.get(job, "")}
    for key, value in sorted(options(common).items()):
        if found := PASSED_ON.fullmatch(key):
            sections[found[1]] += f" --{found[2]}={value}"
    return sections


def measure(cases: Iterable[Case], common: str, of_peer: str = "") -> list[Result]:
    """One after the other, on the first case's disks. Only the last may resync or compare: nothing ends that."""
    files = {file.name: file.read_text() for file in Path(__file__).with_name("one_kernel").glob("*.py")}
    for number, case in enumerate(cases):
        nodes = [arguments(text, case.job) for text in (common, of_peer or common)]
        files[f"{number:02}.json"] = json.dumps({**case._asdict(), "options": nodes})
    lines = counted_machine.run("for case in *.json; do python3 jobs.py $case; done", files)
    return [Result(**json.loads(line)) for line in lines if line.startswith("{")]


def means_in_full_resync(common: str) -> list[float]:
    """Milliseconds of a write, for each run. A third of the writes hardly wait, so the median is unsteady."""
    return [statistics.mean(measure([ALL_RESYNC._replace(seed=seed)], common)[0].concerned) for seed in range(RUNS)]


def column(common: str) -> dict[str, Result]:
    return {name: result for boot in BOOTS for name, result in zip(boot, measure(boot.values(), common), strict=True)}

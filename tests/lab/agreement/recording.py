"""Play sequences on the kernel, and record what it shows after each step."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from pathlib import Path

from tests.lab import counted_machine, package
from tests.lab.progress import LabError
from tests.lab.virtual_image import SUITE

LENGTH = 10
OOPS = "the kernel crashes in drbd_uuid_new_current"
# DRBD calls this for each handler. It waits for its answer on a pipe of its own.
HELPER = """#!/bin/dash
exec 8<<END
END
exec 9<>/proc/self/fd/8
echo $1 $2 $$ > /run/calls; read code <&9; exit $code
"""
SCRIPT = """
hostname here; ln -sf /run/drbd.conf /etc; mkfifo calls; mount -t tmpfs var /var/lib/drbd
mkdir -p tests/lab/agreement; mv *.py tests/lab/agreement
modprobe drbd usermode_helper=/run/helper; modprobe dm-mod; modprobe brd rd_nr=4 rd_size=1024
echo 1 > /proc/sys/kernel/panic_on_oops; ln -s /proc/sysrq-trigger sysrq
mkdir -p /dev/drbd/by-res/r{0,1}
for minor in 0 1 2 3; do
    dmsetup create --noudevsync d$minor --table "0 2048 linear /dev/ram$minor 0"
    ln -s /dev/drbd$minor /dev/drbd/by-res/r$((minor % 2))/$((minor / 2))
done
cat /lib/drbd/drbd* /usr/sbin/drbd* /bin/dash > /dev/null  # the clock leaps while a file is read for the first time
python3 -m tests.lab.agreement.on_kernel
"""


@dataclass
class Trace:
    """One sequence. It has fewer results than steps if the machine has failed."""

    seed: int
    volumes: int
    steps: list[str] = field(default_factory=list)
    seen: list[list[str]] = field(default_factory=list)
    logs: list[str] = field(default_factory=list)  # the kernel's, for steps that were given
    error: str = ""

    @property
    def results(self) -> list[list[str]]:
        """An error after the last step comes from the cleanup, and does not count."""
        return [*self.seen, [OOPS if "drbd_uuid_new_current" in self.error else self.error]]


def drawn(seeds: range | list[int]) -> list[Trace]:
    """Each third sequence has two volumes."""
    return [Trace(seed, 1 if seed % 3 else 2, [""] * LENGTH) for seed in seeds]


def record(wanted: list[Trace], suite: str = SUITE) -> list[Trace]:
    """An empty step is drawn from those that the kernel's state permits. So no sequence depends on the model."""
    files = {name: Path(__file__).with_name(name).read_text() for name in ("steps.py", "on_kernel.py")}
    files |= {"helper": HELPER, "wanted": json.dumps([(one.volumes, one.seed, one.steps) for one in wanted])}
    try:
        lines, has_failed = counted_machine.run(SCRIPT, files, package.deb(), "512M", suite), False
    except LabError as error:
        if "STEP " not in str(error):
            raise
        lines, has_failed = str(error).splitlines(), True
    traces, others = {one.seed: Trace(one.seed, one.volumes) for one in wanted}, []
    for line in lines:
        word, _, rest = line.partition(" ")
        if word == "STEP":
            seed, step = json.loads(rest)
            traces[seed].steps.append(step)
        elif word == "SEEN":
            seed, seen, log = json.loads(rest)
            traces[seed].seen.append(seen)
            traces[seed].logs.append(log)
        else:
            others.append(line)
    begun = [trace for trace in traces.values() if trace.steps]
    if has_failed:
        begun[-1].error = "\n".join(others)
    return begun + (record(wanted[len(begun):], suite) if len(begun) < len(wanted) else [])

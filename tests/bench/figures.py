"""The benchmarks by name. Each yields figures with their limits."""

from __future__ import annotations

import math
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from kisscluster.cluster.for_tools import rehearsal_inputs
from tests.bench import (
    backup_cost,
    command_instructions,
    configure_cost,
    counted_failover,
    guest_latency,
    migration_time,
    pacemaker_comparison,
)
from tests.bench.command_cost import GUESTS, doctor, named_guest
from tests.bench.container_failover import crowd, crowd_failover_seconds, failover_seconds
from tests.bench.idle_load import idle
from tests.bench.processor_time import idle_share, process_seconds, processor_seconds
from tests.cli.node import FakeNode
from tests.lab import drbd_common, package
from tests.lab.container import ContainerPair
from tests.lab.net import Net
from tests.lab.pair import NODES
from tests.lab.setup import kisscluster_conf
from tests.net.heartbeat_pair import HeartbeatPair

DEADTIME = 3.0
COMMANDS = {
    "kc-quorum": [], "kc-failover": ["-n"], "kc-promote": ["-n", "web1"], "kc-demote": ["-n", "web1"],
    "kc-outdate": ["-n", "web1"], "kc-adjust": ["-n", "web1"], "kc-fence-peer": ["-n", "web1"], "kc-status": [],
    "kc-vm-start": ["-n", "--direct", "web1"], "kc-vm-stop": ["-n", "--direct", "web1"],
}
COMMAND_MS, STATUS_MS, DOCTOR_SECONDS = 100, 130, 1.3
INSTRUCTIONS = {  # millions, by Python's version
    (3, 11): {"kc-quorum": 128, "kc-failover": 145, "kc-promote": 140, "kc-fence-peer": 137, "kc-vm-start": 148},
    (3, 13): {"kc-quorum": 135, "kc-failover": 154, "kc-promote": 149, "kc-fence-peer": 141, "kc-vm-start": 157},
}
MORE_INSTRUCTIONS = 1.03  # times those; one module such as subprocess would add more
GUEST_COUNTS, SECONDS_PER_GUEST = (1, 10, 30), 0.68  # processor seconds for each guest but the first
CALLS, POWER_LOSSES, IDLE = 15, 2, 20.0
IDLE_LIMITS = {2: 3.0, 500: 13.0}  # guests, and percent of one processor
# The first table of performance.md, in seconds
PUBLISHED = {"power loss": 4.1, "power loss, gap in the pings": 6.8, "power loss, stall": 6.9, "hang": 4.0,
             pacemaker_comparison.TEN_GUESTS: 6.4, pacemaker_comparison.LAN_LOST: 5.6, pacemaker_comparison.PAUSE: 0.5}
SPREAD, PAUSE_SPREAD = 1.4, 0.5  # seconds by which single runs may differ
COUNTED = {1: 3.8, 10: 15.4}  # its second table: guests, and seconds until the last is back
COUNTED_SPREAD = {1: 0.2, 10: 0.5}  # seconds; in a single run, the power fails at any moment between two heartbeats
RESIDENT = 30  # MiB of the daemons
IDLE_CROWD = 3.5  # percent of one processor, with ten guests and systemd's work
PYTHON_START = 0.015  # processor seconds of an empty Python program on the machine where the limits were set


def slow() -> float:
    """How many times slower this machine is now than the one on which the limits were set; at least 1."""
    before, calls = os.times(), 10
    for _ in range(calls):
        subprocess.run(["/usr/bin/python3", "-I", "-c", "pass"], check=True)
    after = os.times()
    spent = after.children_user + after.children_system - before.children_user - before.children_system
    return max(1.0, spent / calls / PYTHON_START)


class Figure(NamedTuple):
    name: str
    measured: float
    limit: float
    unit: str
    remark: str = ""


def commands() -> Iterator[Figure]:
    """Wall time of whole processes; the median, because these machines are noisy."""
    with TemporaryDirectory() as base:
        node, slower = FakeNode(Path(base)), slow()
        for name, arguments in COMMANDS.items():
            took = statistics.median(_wall(node, name, arguments) for _ in range(CALLS))
            limit = STATUS_MS if name == "kc-status" else COMMAND_MS
            yield Figure(name, took * 1000, limit * slower, "ms")


def instructions() -> Iterator[Figure]:
    """The five commands of a failover. An unknown Python gets the limits of the newest known one."""
    known = INSTRUCTIONS.get(sys.version_info[:2], INSTRUCTIONS[max(INSTRUCTIONS)])
    for name, millions in command_instructions.millions():
        yield Figure(f"{name}, instructions", millions, known[name] * MORE_INSTRUCTIONS, "million")


def work() -> Iterator[Figure]:
    """kc-doctor with the largest supported number of guests."""
    yield Figure(f"kc-doctor, {GUESTS} guests, processor", doctor(), DOCTOR_SECONDS * slow(), "s")


def one_guest() -> Iterator[Figure]:
    """kc-list for one of the largest supported number of guests, beside the same for one of two."""
    for what, few, many in zip(("elapsed", "processor"), *named_guest(), strict=True):
        remark = f"{many * 1000:.0f} ms, and {few * 1000:.0f} ms with two"
        yield Figure(f"kc-list VM, {GUESTS} guests, {what}", many / few, 2, "times", remark)


def _wall(node: FakeNode, name: str, arguments: list[str]) -> float:
    node.beat()
    start = time.perf_counter()
    subprocess.run(node.argv(name, *arguments), env=node.environment(), stdin=subprocess.DEVNULL,
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return time.perf_counter() - start


def heartbeat() -> Iterator[Figure]:
    """Two daemons that hear each other, at the default interval."""
    net = Net()
    for node in NODES:
        net.plug_veth(node)
    with TemporaryDirectory() as base:
        hearts = HeartbeatPair(Path(base), net)
        try:
            for node in NODES:
                (hearts.base / node / "etc/kisscluster.conf").write_text(kisscluster_conf(settle=1))
            hearts.start()
            hearts.settled()
            pid = hearts.daemons["node1"].pid
            before = process_seconds(pid)
            time.sleep(IDLE)                              # the span that is measured
            used = (process_seconds(pid) - before) / IDLE
            yield Figure("kc-heartbeat, processor", used * 100, slow(), "%")
            yield Figure("kc-heartbeat, resident", _resident(pid), 25, "MB")
        finally:
            hearts.close()
            net.close()


def _resident(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS")) * 1024 / 1e6


def idle_nodes() -> Iterator[Figure]:
    """All of KISScluster's programs on an idle node, with two guests and with the most that are supported."""
    for count, limit in IDLE_LIMITS.items():
        shares = idle(count)
        with_ups = shares.pop("kc-power")  # its timer starts only with NUT
        remark = f"a UPS adds {with_ups * 100:.2f} %"
        yield Figure(f"idle node, {count} guests, processor", sum(shares.values()) * 100, limit * slow(), "%", remark)


def idle_beside_release() -> Iterator[Figure]:
    """An idle node with twenty guests, with systemd's work, beside the last release."""
    shares = []
    for deb in (package.deb(), package.released(package.RELEASED[-1])):
        with crowd(20, deb) as pair:
            shares.append(100 * idle_share(pair))
    now, before = shares
    remark = f"{now:.2f} %, and {before:.2f} % with the last release"
    yield Figure("idle container, 20 guests", now / before, 1.2, "times", remark)


def containers() -> Iterator[Figure]:
    """Power loss to the guest's first dot on the survivor, native speed, a stand-in for DRBD."""
    pair = ContainerPair(package.deb())
    try:
        for _ in range(POWER_LOSSES):
            for victim in NODES:
                limit = DEADTIME + 1.5 * slow()
                yield Figure(f"container pair, power loss of {victim}", failover_seconds(pair, victim), limit, "s")
    finally:
        pair.close()


def crowds() -> Iterator[Figure]:
    """Power loss of the home of 1, 10 and 30 guests, to the first dot of the last of them on the survivor."""
    for count in GUEST_COUNTS:
        limit = DEADTIME + slow() * (1.5 + (count - 1) * SECONDS_PER_GUEST / len(os.sched_getaffinity(0)))
        yield Figure(f"container pair, power loss, {count} guests", crowd_failover_seconds(count), limit, "s")


def guests() -> Iterator[Figure]:
    """The processor time of kc-status and of the rehearsals, with many guests."""
    count = GUEST_COUNTS[-1]
    with crowd(count) as pair:
        for node in NODES:  # the first rehearsals load the processors, and hold their lock
            pair.run(node, "until test -e /run/kisscluster/rehearsed; do sleep 1; done", 300)
        limit = STATUS_MS * slow()
        seconds = processor_seconds(pair, "kc-status -q", 10)
        yield Figure(f"kc-status, {count} guests, processor", seconds * 1000, limit, "ms")
        hourly = processor_seconds(pair, "kc-rehearse -q", 1) / rehearsal_inputs.REPEAT_INTERVAL
        yield Figure(f"rehearsals of {count} guests, processor", hourly * 100, 1, "%")


def configure() -> Iterator[Figure]:
    """What one changed `memory` takes of the processor of the node where kc-configure runs."""
    ping, few, many = configure_cost.measure()
    first, second = configure_cost.GUESTS
    yield Figure(f"kc-configure, {first} guests, processor", few / ping, 4, "pings", f"{few:.2f} s, ping {ping:.2f} s")
    yield Figure(f"kc-configure, {second} guests, processor", many / few, 1.5, f"times {first} guests", f"{many:.2f} s")


def night() -> Iterator[Figure]:
    """How long a later night takes. It needs a quiet machine. The small disk shows what each backup costs to start."""
    remarks, ratios = [], []
    for kind, count in ((backup_cost.Fourfold, 3), (backup_cost.Ext4, 5)):
        first, later, alone = backup_cost.times(kind, count)
        runs = {"ours": later, "restic alone": alone, "the first night": first}
        times = ", ".join(f"{name} {run.elapsed:.2f} s (processor {run.seconds:.2f} s)" for name, run in runs.items())
        ratios.append(later.elapsed / alone.elapsed)
        remarks.append(f"{kind.copies} GiB: {ratios[-1]:.2f} times; {times}")
    yield Figure("restic, a later night, 4 GiB", ratios[0], 1.4, "times restic", "; ".join(remarks))


def backups() -> Iterator[Figure]:
    """Nights in a restic repository, for a disk of 1 GiB."""
    found, nights = backup_cost.nights(), backup_cost.NIGHTS
    remark = f"{found.first_room >> 20} and {found.room >> 20} MiB"
    yield Figure(f"restic, room of {nights} nights", found.room / found.first_room, 1.5, "times one", remark)
    remark = f"a restore takes {found.restore.seconds:.1f} s and {found.restore.memory:.0f} MiB"
    yield Figure("restic, restores that differ", nights - found.exact, 0, "", remark)
    large = backup_cost.large()
    remark = f"{found.backup.memory:.1f} and {large.memory:.1f} MiB; 10 GiB took {large.seconds:.1f} s"
    yield Figure("kc-backup, memory for 10 GiB", large.memory / found.backup.memory, 1.1, "times 1 GiB", remark)


def migrations() -> Iterator[Figure]:
    """Beside QEMU with its defaults, in the same run."""
    limits = {migration_time.NARROW: 1 / 1.8, migration_time.WIDE: 1.1, migration_time.RANDOM: 1.1}
    for name, ours, theirs, remark in migration_time.races():
        remark = f"{ours:.1f} s, QEMU {theirs:.1f} s; {remark}"
        yield Figure(f"migration, {name}", ours / theirs, limits[name], "times QEMU", remark)


def sample() -> Iterator[Figure]:
    """The sample of a guest's memory, from which a node predicts a migration's time."""
    seconds, predicted, speed = migration_time.sample()
    remark = f"it predicts {predicted:.0f} MiB; one processor compresses {speed:.0f} MiB/s"
    yield Figure("sample of a guest's memory, processor", seconds, 0.2 * slow(), "s", remark)


def pauses() -> Iterator[Figure]:
    """The guest's pause in a migration, without huge pages."""
    small, large = (migration_time.pauses(size) for size in (128, 4096))
    remark = " and ".join(" ".join(f"{seconds:.2f}" for seconds in found) + " s" for found in (small, large))
    yield Figure("pause with 4 GiB in use", sum(large) / sum(small), 1.5, "times 128 MiB", remark)


def counted(count: int) -> Iterator[Figure]:
    """A power loss on the kernel's DRBD, until the last guest is back. A busy node's clock counts instructions."""
    phases = counted_failover.PHASES if count == 1 else (0.0,)
    runs, theirs = [counted_failover.ours(count, phase) for phase in phases], counted_failover.theirs(count)
    ours, lines = sum(run.last for run in runs) / len(runs), "".join(f"\n KISScluster: {run}" for run in runs)
    remark = f"{ours / theirs.last:.2f} times Pacemaker{lines}\n   Pacemaker: {theirs}"
    yield Figure(f"counted clock, power loss, guest {count}", ours, COUNTED[count] + COUNTED_SPREAD[count], "s", remark)


def resyncs() -> Iterator[Figure]:
    """The resync after a crash on the kernel's DRBD, beside that with the options of 0.4."""
    from tests.bench.resync_time import measure

    old, new, scattered = measure()
    remark = f"{new.mib:.1f} and {old.mib:.1f} MiB"
    yield Figure("resync after a crash, bytes", new.mib / old.mib * 100, 5, "% of 0.4", remark)
    for name, run, limit in (("time", new, 1 / 3), ("scattered changes", scattered, 1.1)):
        remark = f"{run.seconds:.1f} and {old.seconds:.1f} s; {run.mib:.1f} MiB"
        yield Figure(f"resync after a crash, {name}", run.seconds / old.seconds, limit, "times 0.4", remark)


def latency() -> Iterator[Figure]:
    """What each job adds to a guest's median write, beside DRBD's defaults and the options of 0.7."""
    versions = {"now": drbd_common.on_ssds(), "0.7": guest_latency.OF_0_7, "DRBD": guest_latency.DEFAULTS}
    columns = {version: guest_latency.column(common) for version, common in versions.items()}
    quiet = statistics.median(columns["now"][guest_latency.QUIET].others)
    for name, result in columns["now"].items():
        times, limit = (result.others, 20.0) if result.others else (result.concerned, 50.0)
        if name == guest_latency.FULL_RESYNC:
            limit = math.inf  # this median is unsteady, so the part full-resync limits the mean
        remark = "".join(f"\n{version:>12}: {column[name]}" for version, column in columns.items())
        yield Figure(f"{name} adds", statistics.median(times) - quiet, limit, "ms", remark)
    used = columns["now"][guest_latency.FULL_RESYNC].speed / guest_latency.LINK
    yield Figure("a full resync leaves of the link", 100 * (1 - used), 15, "%")


def full_resync() -> Iterator[Figure]:
    means = guest_latency.means_in_full_resync(drbd_common.on_ssds())
    yield Figure("a write in a full resync", statistics.mean(means), 60, "ms", " ".join(f"{ms:.0f}" for ms in means))


def resync_speeds() -> Iterator[Figure]:
    """Beside the options of 0.7."""
    for name, case in guest_latency.RESYNCS.items():
        (new,) = guest_latency.measure([case], drbd_common.installed() if case.rotating else drbd_common.on_ssds())
        (old,) = guest_latency.measure([case], guest_latency.OF_0_7)
        limit = 1.2 if case.job == "checksums" else 1.1  # 1.12 is the price of the short queue
        yield Figure(f"resync, {name}", old.speed / new.speed, limit, "times 0.7", f"{new}; 0.7: {old}")


def others() -> Iterator[Figure]:
    """Beside Pacemaker. The limits guard our published figures, and do not depend on Pacemaker's."""
    for name, ours, theirs, unit in pacemaker_comparison.beside():
        if name == pacemaker_comparison.IDLE:
            limit = IDLE_CROWD * slow()
        elif name == pacemaker_comparison.MEMORY:
            limit = RESIDENT
        else:
            limit = PUBLISHED[name] + (PAUSE_SPREAD if name == pacemaker_comparison.PAUSE else SPREAD) * slow()
        yield Figure(f"container pair, {name}", ours, limit, unit, f"Pacemaker {theirs:.2f} {unit}")


PARTS: dict[str, Callable[[], Iterator[Figure]]] = {
    "commands": commands, "work": work, "list": one_guest, "heartbeat": heartbeat, "idle": idle_nodes,
    "containers": containers, "guests": guests, "configure": configure, "night": night, "backups": backups,
    "migrations": migrations, "sample": sample, "pauses": pauses, "resyncs": resyncs,
    "latency": latency, "full-resync": full_resync, "resync-speeds": resync_speeds,
    "crowds": crowds, "instructions": instructions, "idle-container": idle_beside_release,
    "others": others, "counted": partial(counted, 1), "counted-ten": partial(counted, 10)}
RELEASE = ("commands", "instructions", "others", "counted")  # these guard the README's figures for one guest


def main() -> int:
    """Run the named parts, or those of a release. Exit with 1, and list them, if figures exceed their limits."""
    names, over = sys.argv[1:] or RELEASE, []
    if unknown := [name for name in names if name not in PARTS]:
        print(f"{unknown[0]} is no part of the benchmark: choose from {' '.join(PARTS)}", file=sys.stderr)
        return 2
    for name in names:
        for figure in PARTS[name]():
            within = figure.measured <= figure.limit
            line = f"{figure.name:40} {figure.measured:8.2f} {figure.unit:3} limit {figure.limit:g}"
            if figure.remark:
                line += f"; {figure.remark}"
            print(f"{'ok  ' if within else 'OVER'} {line}", flush=True)
            over += [] if within else [line]
    if over:
        print("\nabove the limit:", *over, sep="\n", file=sys.stderr)
    return 1 if over else 0

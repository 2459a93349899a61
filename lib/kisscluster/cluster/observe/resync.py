"""How far each resync is, and how long it will take. Both nodes read this from their own /proc/drbd."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kisscluster.base.definition_text import amount
from kisscluster.base.durations import about
from kisscluster.cluster.observe import kernel

RUNNING, STARTING, PAUSED, STALLED = STATES = "running", "starting", "paused", "stalled"  # the last is the worst
CONNECTIONS = {
    **dict.fromkeys(("StartingSyncS", "StartingSyncT", "WFBitMapS", "WFBitMapT", "WFSyncUUID"), STARTING),
    **dict.fromkeys(("SyncSource", "SyncTarget"), RUNNING),
    **dict.fromkeys(("PausedSyncS", "PausedSyncT"), PAUSED),
}
# docs/dev/drbd.md, "/proc/drbd"
DEVICE = re.compile(r"^ *(\d+): cs:(\S+).*\n.* oos:(\d+)((?:\n\t.*)*)", re.M)
TOTAL, SPEED = re.compile(r"sync'ed:.*/(\d+)\)([KM])"), re.compile(r"speed: ([\d,]+)")


class Volume(NamedTuple):
    """One disk in a resync. DRBD shows `total` and `speed` only while the resync runs; otherwise they are 0."""

    state: str
    left: int  # bytes
    total: int
    speed: int  # bytes a second, during the last 20 seconds


class Progress(NamedTuple):
    """The fields are keys of kc-status --json. None: not known."""

    state: str
    percent: int | None
    bytes_left: int
    bytes_per_second: int
    seconds_left: int | None


def parse(text: str) -> dict[int, Volume]:
    """The minors that are in a resync."""
    out = {}
    for minor, connection, left, lines in DEVICE.findall(text):
        if connection in CONNECTIONS:
            state = STALLED if "(stalled)" in lines else CONNECTIONS[connection]
            total = speed = 0
            if found := TOTAL.search(lines):
                total = int(found[1]) << (20 if found[2] == "M" else 10)
            if found := SPEED.search(lines):
                speed = int(found[1].replace(",", "")) << 10
            out[int(minor)] = Volume(state, int(left) << 10, total, speed)
    return out


def seconds_left(volumes: Sequence[Volume], everything: Sequence[Volume]) -> int | None:
    """All resyncs share the link and the disks, so each one that ends leaves its speed to the others.

    DRBD's own estimate ignores that: it is ten times too long for a large disk beside nine small ones.
    """
    unfinished = [one for one in volumes if one.left]
    if any(one.state != RUNNING or not one.speed for one in unfinished):
        return None
    if not unfinished:
        return 0
    unaided = max(one.left / one.speed for one in unfinished)
    copied_by_then = sum(min(one.left, one.speed * unaided) for one in everything)
    return round(copied_by_then / sum(one.speed for one in everything))


def combine(volumes: Sequence[Volume], everything: Sequence[Volume]) -> Progress:
    left, total = sum(one.left for one in volumes), sum(one.total for one in volumes)
    known = all(one.total for one in volumes)
    return Progress(
        max((one.state for one in volumes), key=STATES.index),
        min(max(100 * (total - left) // total, 0), 99) if known else None,
        left,
        sum(one.speed for one in volumes),
        seconds_left(volumes, everything),
    )


class Resyncs(NamedTuple):
    guests: dict[str, Progress]  # only those in a resync
    whole: Progress | None

    def of(self, guest: str) -> dict[str, object]:
        return self.guests[guest]._asdict() if guest in self.guests else {}

    def may_end(self, guest: str, seconds: float) -> bool:
        """False if the guest's resync is known to need longer."""
        progress = self.guests.get(guest)
        return progress is None or (progress.state != STALLED and (progress.seconds_left or 0) <= seconds)

    def of_all(self) -> dict[str, object]:
        """No percentage: DRBD forgets a disk's total when its resync ends, so it would fall with each guest."""
        return self.whole._replace(percent=None)._asdict() | {"guests": len(self.guests)} if self.whole else {}


def summarise(volumes: Mapping[int, Volume], minors: Mapping[str, list[int]]) -> Resyncs:
    """`minors`: those of each guest. Other resources count only for their share of the link."""
    everything = list(volumes.values())
    found = {name: [volumes[one] for one in numbers if one in volumes] for name, numbers in minors.items()}
    ours = [volume for own in found.values() for volume in own]
    guests = {name: combine(own, everything) for name, own in found.items() if own}
    return Resyncs(guests, combine(ours, everything) if ours else None)


def read(guests: Collection[str]) -> Resyncs:
    volumes = parse(kernel.text_of(kernel.proc_drbd()))
    minors = kernel.minors(kernel.by_res()) if volumes else {}
    return summarise(volumes, {name: numbers for name, numbers in minors.items() if name in guests})


def guest_text(progress: Progress | None) -> str:
    """For a guest's row of kc-status; empty without a resync."""
    if not progress:
        return ""
    words = ["resync"]
    if progress.state != RUNNING:
        words.append(progress.state)
    if progress.percent is not None:
        words.append(f"at {progress.percent} %")
    return f"{' '.join(words)}: {amount(progress.bytes_left)} left{_time(progress)}"


def whole_text(progress: Progress, count: int) -> str:
    guests = "1 guest" if count == 1 else f"{count} guests"
    speed = f" at {progress.bytes_per_second / (1 << 20):.1f} MiB/s" if progress.bytes_per_second else ""
    return f"{guests}: {amount(progress.bytes_left)} left{speed}{_time(progress)}"


def _time(progress: Progress) -> str:
    return "" if progress.seconds_left is None else f", about {about(progress.seconds_left)}"

"""Measure what the time of a migration depends on: the link, this node's compression, and the guests' memory."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kisscluster.base import clock, journal, link_speed
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFile, RunFolder
from kisscluster.base.systemd import enqueue
from kisscluster.cluster.decide.migration.duration import Weight
from kisscluster.cluster.observe import kernel, migration_sizes
from kisscluster.cluster.observe.last_good_config import as_running, good_vm
from kisscluster.cluster.observe.migration_sizes import LinkRecord, Sample
from kisscluster.cluster.observe.state_files import LocalNode, read_links
from kisscluster.hypervisor import qemu

if TYPE_CHECKING:
    from kisscluster.hypervisor.guest_memory import Pages

LIGHT = 5.0  # seconds on the link; a guest that needs less is not worth a sample
MAX_AGE, RETRY = 900.0, 120.0  # seconds: of a sample, and between two starts of the unit
SOON, LATE = 5.0, 60.0  # seconds after which the pages are read again
MAX_DROP = 0.8


def record_node(call: Call, local: LocalNode) -> None:
    """Another speed of the card voids the measurement. A single processor is left to the guests."""
    card = link_speed.card_speed(local.config.peer.storage)
    if card and card != LinkRecord.parse(local.run.read(Run.LINK_SPEED)).card:
        call.write(local.run, Run.LINK_SPEED, str(LinkRecord(card)))
    (best,) = migration_sizes.numbers(local.run.read(Run.BEST_SPEED), 1)
    links = read_links(local)
    if card > best and links and links.storage:  # else the route may lead over the LAN
        call.write(local.run, Run.BEST_SPEED, str(card))
    if not local.run.has(Run.ZSTD):
        from kisscluster.hypervisor import zstd

        call.write(local.run, Run.ZSTD, f"{zstd.speed() if kernel.processors() > 1 else 0:.0f}")


def record_speed(call: Call, local: LocalNode, speed: float, folder: RunFolder) -> None:
    """Keep a measurement, unless it shared the link with a resync or with another migration in `folder`.

    It also shares the link with the guests' writes, so a single one lowers the record only a little.
    """
    resync = any(state.connection.startswith("Sync") for state in kernel.read().values())
    if speed and not resync and len(local.run.names(folder)) == 1:
        speed = max(speed, MAX_DROP * LinkRecord.parse(local.run.read(Run.LINK_SPEED)).measured)
        call.write(local.run, Run.LINK_SPEED, str(LinkRecord(link_speed.card_speed(local.config.peer.storage), speed)))


def heavy_guests(local: LocalNode) -> list[str]:
    least, names = LIGHT * migration_sizes.link(local).speed, local.run.names(Run.RUNNING)
    return [name for name in names if migration_sizes.resident(migration_sizes.pid_of(local, name)) > least]


def queue_samples(call: Call, local: LocalNode) -> None:
    """The tick must not read a guest's memory itself: that can block."""
    heavy = heavy_guests(local)
    for name in set(local.run.names(Run.WEIGHT)) - set(heavy):
        call.remove(local.run, Run.WEIGHT / name)
    fresh = (migration_sizes.sample(local, name) and is_younger(local, Run.WEIGHT / name, MAX_AGE) for name in heavy)
    if not all(fresh) and not is_younger(local, Run.WEIGHING, RETRY):
        local.run.touch(Run.WEIGHING)
        enqueue(call.runner, "start", ["kc-weigh.service"])


def is_younger(local: LocalNode, name: RunFile, seconds: float) -> bool:
    age = local.run.age(name)
    return age is not None and age < seconds


def take_samples(call: Call, local: LocalNode) -> int:
    """Sample all heavy guests within the same minute."""
    guests, rates = {}, {}
    for name in heavy_guests(local):
        with skipping(call, name):
            pages, sample = read_pages(call, local, name)
            guests[name] = pages, sample, clock.monotonic()
    for name, (pages, _, begun) in guests.items():
        clock.sleep(max(0.0, begun + SOON - clock.monotonic()))
        with skipping(call, name):
            rates[name] = pages.changed() / (clock.monotonic() - begun)
    for name, (pages, sample, begun) in guests.items():
        clock.sleep(max(0.0, begun + LATE - clock.monotonic()))
        with skipping(call, name):
            memory, changed = sample.weight.memory, pages.changed()
            rate = max(rates.get(name, 0.0), changed / LATE)
            weight = sample.weight._replace(rate=memory * rate, changing=memory * changed)
            store(call, local, name, sample._replace(weight=weight))
    return Exit.OK


def read_pages(call: Call, local: LocalNode, name: str) -> tuple["Pages", Sample]:
    """Store a result at once only if there is no earlier one: it lacks the changes."""
    from kisscluster.hypervisor.guest_memory import Pages

    pid, vm = migration_sizes.pid_of(local, name), good_vm(local, name)
    if not qemu.is_qemu(pid, name):
        raise ProcessLookupError("its QEMU has ended")
    memory = (as_running(local, vm, local.run.read(Run.DEFINITION / name)) or vm).memory
    size, earlier = migration_sizes.resident(pid), migration_sizes.sample(local, name)
    store(call, local, name, earlier or Sample(pid, size, Weight(memory, min(memory, size))))  # if reading fails
    pages = Pages(pid, memory)
    sample = Sample(pid, size, Weight(memory, memory * pages.used(), pages.ratio()))
    store(call, local, name, earlier or sample)
    return pages, sample


def store(call: Call, local: LocalNode, name: str, sample: Sample) -> None:
    if not call.write(local.run, Run.WEIGHT / name, str(sample)) and not call.dry:
        local.run.touch(Run.WEIGHT / name)


@contextmanager
def skipping(call: Call, name: str) -> Iterator[None]:
    try:
        yield
    except (OSError, Failure) as error:
        call.log(f"{name}: its memory was not sampled: {error}", journal.DEBUG)

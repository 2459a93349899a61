"""Both sides' steps to agree on compression. cluster/decide/migration/compression.py describes the protocol."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from kisscluster.base import clock, link_speed
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.act import confine
from kisscluster.cluster.decide.migration.compression import NO_OFFER, TINY, Method, choose
from kisscluster.cluster.decide.migration.protocol import port_of
from kisscluster.cluster.decide.migration.reasons import Cause, Reason
from kisscluster.cluster.migration import weighing
from kisscluster.cluster.migration.context import Migration
from kisscluster.cluster.observe import migration_sizes
from kisscluster.hypervisor import multifd
from kisscluster.hypervisor.json_lines import Refused

OFFER_INTERVALS = 4  # heartbeats for which the receiver waits for an offer


@contextmanager
def offering(migration: Migration) -> Iterator[None]:
    """Offer compression meanwhile, with the port on which the peer can measure the link."""
    if migration.vm.memory < TINY:
        yield
        return
    config = migration.local.config
    able = False
    if migration_sizes.compression_speed(migration.local) and not migration.local.run.has(Run.PLAIN / migration.name):
        with suppress(Failure), migration.connect() as qmp:
            able = multifd.prepare(qmp)
    with ExitStack() as stack:
        port = migration.own_port()
        able = able and stack.enter_context(link_speed.serving(config.me.storage, port, config.peer.storage))
        stack.callback(migration.call.remove, migration.local.run, Run.OFFER / migration.name)
        migration.note(Run.OFFER, str(port) if able else NO_OFFER)
        yield


def obey(migration: Migration, method: Method) -> None:
    """Set the sending QEMU to what the peer's expects. Raises Failure if it cannot."""
    migration.note(Run.METHOD, str(method))
    weighing.record_speed(migration.call, migration.local, method.speed, Run.OUTGOING)
    with migration.connect() as qmp:
        multifd.switch(qmp, method.compressed and multifd.prepare(qmp))
        multifd.expect_speed(qmp, method.speed if method.compressed else 0)


def fall_back(migration: Migration, reason: Reason | None) -> bool:
    """True if compression may have broken this attempt. The next one is then plain, even if kc-failover requests it."""
    method = migration.method()
    again = bool(reason and reason.blames_compression and method and method.compressed)
    migration.call.write_or_remove(migration.local.run, Run.PLAIN / migration.name, "yes" if again else "")
    return again


def answer_offer(migration: Migration) -> Method:
    """Measure the link and choose, if the peer offers compression."""
    config, speed = migration.local.config, migration_sizes.compression_speed(migration.local, Whose.PEERS)
    if migration.vm.memory < TINY or not speed or not migration_sizes.compression_speed(migration.local):
        return Method()
    end = clock.monotonic() + OFFER_INTERVALS * config.interval
    while not (offer := migration.local.run.read(Run.OFFER.peer / migration.name)) and clock.monotonic() < end:
        migration.refresh()
    if not (port := port_of(offer or "")[0]):
        return Method()
    measured = link_speed.measure(config.peer.storage, port, config.me.storage)
    weighing.record_speed(migration.call, migration.local, measured, Run.INCOMING)
    return choose(measured or migration_sizes.link(migration.local).speed, speed)


def listen(migration: Migration, port: int) -> Reason | None:
    """Make the waiting QEMU listen, and report that. Return why it cannot.

    The choice is stored first: the peer may have read it, so it must survive a restart of this command or of QEMU.
    """
    method = migration.method()
    if (info := migration.qmp("query-migrate")) is None:
        return None
    if "socket-address" not in info and "status" not in info:
        wanted = method or answer_offer(migration)
        try:
            confine.admit_sender(migration.call, migration.name)
        except Failure as failure:
            return Reason(Cause.START, f"its QEMU cannot listen: {failure}")
        try:
            with migration.connect() as qmp:
                method = wanted._replace(compressed=wanted.compressed and multifd.prepare(qmp))
                migration.note(Run.METHOD, str(method))
                multifd.switch(qmp, method.compressed)
                qmp.execute("migrate-incoming", uri=f"tcp:{migration.local.config.me.storage}:{port}")
        except Refused as refused:
            return Reason(Cause.START, f"its QEMU cannot listen: {refused}")
        except Failure:  # the next round shows how far it got
            return None
    migration.note(Run.INCOMING, f"{port} {method or Method()}")
    return None

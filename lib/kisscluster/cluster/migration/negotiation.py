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
from kisscluster.cluster.migration import weighing
from kisscluster.cluster.migration.context import Move
from kisscluster.cluster.observe import migration_sizes
from kisscluster.hypervisor import multifd
from kisscluster.hypervisor.json_lines import Refused

OFFER_INTERVALS = 4  # heartbeats for which the receiver waits for an offer


@contextmanager
def offering(move: Move) -> Iterator[None]:
    """Offer compression meanwhile, with the port on which the peer can measure the link."""
    if move.vm.memory < TINY:
        yield
        return
    config = move.local.config
    able = False
    if migration_sizes.compression_speed(move.local) and not move.local.run.has(Run.PLAIN / move.name):
        with suppress(Failure), move.connect() as qmp:
            able = multifd.prepare(qmp)
    with ExitStack() as stack:
        port = move.own_port()
        able = able and stack.enter_context(link_speed.serving(config.me.storage, port, config.peer.storage))
        stack.callback(move.call.remove, move.local.run, Run.OFFER / move.name)
        move.note(Run.OFFER, str(port) if able else NO_OFFER)
        yield


def obey(move: Move, method: Method) -> None:
    """Set the sending QEMU to what the peer's expects. Raises Failure if it cannot."""
    move.note(Run.METHOD, str(method))
    weighing.record_speed(move.call, move.local, method.speed, Run.OUTGOING)
    with move.connect() as qmp:
        multifd.switch(qmp, method.compressed and multifd.prepare(qmp))
        multifd.expect_speed(qmp, method.speed if method.compressed else 0)


def fall_back(move: Move, broke: bool) -> bool:
    """True if a compressed attempt `broke`. The next attempt is then plain, even if kc-failover requests it."""
    method = move.method()
    again = broke and method is not None and method.compressed
    move.call.write_or_remove(move.local.run, Run.PLAIN / move.name, "yes" if again else "")
    return again


def answer_offer(move: Move) -> Method:
    """Measure the link and choose, if the peer offers compression."""
    config, speed = move.local.config, migration_sizes.compression_speed(move.local, Whose.PEERS)
    if move.vm.memory < TINY or not speed or not migration_sizes.compression_speed(move.local):
        return Method()
    end = clock.monotonic() + OFFER_INTERVALS * config.interval
    while not (offer := move.local.run.read(Run.OFFER.peer / move.name)) and clock.monotonic() < end:
        move.refresh()
    if not (port := port_of(offer or "")[0]):
        return Method()
    measured = link_speed.measure(config.peer.storage, port, config.me.storage)
    weighing.record_speed(move.call, move.local, measured, Run.INCOMING)
    return choose(measured or migration_sizes.link(move.local).speed, speed)


def listen(move: Move, port: int) -> str:
    """Make the waiting QEMU listen, and report that. Return why it cannot, or "".

    The choice is stored first: the peer may have read it, so it must survive a restart of this command or of QEMU.
    """
    method = move.method()
    if (info := move.qmp("query-migrate")) is None:
        return ""
    if "socket-address" not in info and "status" not in info:
        wanted = method or answer_offer(move)
        try:
            confine.admit_sender(move.call, move.name)
        except Failure as failure:
            move.start_error = str(failure)
            return f"its QEMU cannot listen: {failure}"
        try:
            with move.connect() as qmp:
                method = wanted._replace(compressed=wanted.compressed and multifd.prepare(qmp))
                move.note(Run.METHOD, str(method))
                multifd.switch(qmp, method.compressed)
                qmp.execute("migrate-incoming", uri=f"tcp:{move.local.config.me.storage}:{port}")
        except Refused as refused:
            move.start_error = str(refused)
            return f"its QEMU cannot listen: {refused}"
        except Failure:  # the next round shows how far it got
            return ""
    move.note(Run.INCOMING, f"{port} {method or Method()}")
    return ""

"""Helpers for commands that talk to a guest: its sockets, and clean termination by signals."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.commands.common import facts_of, load_node, named_vm, not_here
from kisscluster.hypervisor import qemu, sockets

ENDS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT)


class Signalled(Failure):
    """One of the signals in ENDS has arrived."""


def _end(number: int, _: FrameType | None) -> None:
    for other in ENDS:
        signal.signal(other, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    raise Signalled(Exit.NO, "interrupted" if number == signal.SIGINT else signal.Signals(number).name)


def fail_by_signals() -> None:
    """Turn termination signals into a Failure, so that cleanup code runs."""
    for number in ENDS:
        signal.signal(number, _end)


@contextmanager
def socket_of(call: Call, name: str) -> Iterator[str]:
    """Yield the path of a socket of the named guest. On failure, report where the guest runs or what is attached.

    The socket is tried before any fact is read, so the console also works while kc-heartbeat is down.
    """
    local = load_node(call)
    vm = named_vm(call, local)
    path = f"{qemu.folder(call.run.root, vm.name)}/{name}"
    try:
        yield path
    except Failure as failure:
        if failure.status != Exit.UNAVAILABLE:
            raise
        if other := sockets.attached(path):
            raise Failure(Exit.AGAIN, f"{path}: busy: {other} is attached") from None
        _, facts = facts_of(local, vm)
        if facts.me.running:
            raise
        raise not_here(call, local, facts) from None

"""Reach a socket of a running guest, or explain why that fails."""

from collections.abc import Iterator
from contextlib import contextmanager

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.cluster.arguments import load_node, named_vm, not_here
from kisscluster.cluster.observe.state_files import facts_of
from kisscluster.hypervisor import qemu, sockets


@contextmanager
def socket_of(call: Call, name: str, connects: bool = True) -> Iterator[str]:
    """Yield the path of a socket of the named guest. On failure, report where the guest runs or what is attached.

    The socket is tried before any fact is read, so the console also works while kc-heartbeat is down.
    Unless the caller `connects`, only the facts can show that the guest does not run here.
    """
    local = load_node(call)
    vm = named_vm(call, local)
    path = f"{qemu.folder(call.run.root, vm.name)}/{name}"
    if not connects and not (facts := facts_of(local, vm)[1]).me.running:
        raise not_here(call, local, facts)
    ran_here = local.run.has(Run.RUNNING / vm.name)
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
        refusal = not_here(call, local, facts)
        if ran_here:  # the request may have taken effect before the guest left, so the peer must not repeat it
            refusal = Failure(refusal.status, str(refusal))
        raise refusal from None

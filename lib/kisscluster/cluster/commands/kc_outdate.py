"""kc-outdate: take this node's copy out of use, after this node has yielded it or one of its volumes has failed."""

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.reconnected import resync_skipped
from kisscluster.cluster.arguments import load_node, named_vm, vm_argument
from kisscluster.cluster.decide.safety_rules import must_detach, outdate_refusal
from kisscluster.cluster.observe import disk_requests
from kisscluster.cluster.observe.state_files import LocalNode, facts_of

SAMPLE_TIME = 0.5  # seconds in which a working disk completes a request


def open_requests(name: str) -> set[tuple[int, str]]:
    """The progress of each volume that has some. If the disk hangs, drbdadm would block every DRBD command."""
    found = disk_requests.outstanding().items()
    return {(minor, waiting.progress) for minor, waiting in found if disk_requests.guests().get(minor) == name}


def detach(call: Call, local: LocalNode, name: str) -> None:
    if resync_skipped(call, local, name):
        raise Failure(Exit.AGAIN, f"{name}: the peer still needs blocks from this node")
    if before := open_requests(name):  # a busy guest always has some
        clock.sleep(SAMPLE_TIME)
        if before & open_requests(name):
            raise Failure(Exit.AGAIN, f"{name}: its disk on this node has unfinished requests")
    call.log(f"{name}: one of its volumes has failed on this node: detaching the others")
    drbd.detach(call.runner, name).checked(f"{name}: drbdadm detach")


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    with call.locked(Lock.GUEST.of(vm.name)):
        node, facts = facts_of(local, vm)
        if must_detach(facts):
            detach(call, local, vm.name)
            call.answer(vm=vm.name, outdated=False, detached=True)
            return Exit.OK
        if facts.me.disk == "Outdated" and not facts.connected:
            call.answer(vm=vm.name, outdated=True)
            return Exit.OK
        if node.stale:
            raise Failure(Exit.AGAIN, f"{vm.name}: {node.stale}")
        if why := outdate_refusal(node, facts):
            call.error(f"{vm.name}: refused: {why}")
            call.answer(vm=vm.name, outdated=False)
            return Exit.UNSAFE
        if facts.peer.drbd is None:
            raise Failure(Exit.AGAIN, f"{vm.name}: the peer has not reported on its disk since the last change here")
        if open_requests(vm.name):
            raise Failure(Exit.AGAIN, f"{vm.name}: its disk on this node has unfinished requests")
        if error := drbd.outdate(call.runner, vm.name):
            call.refuse(f"{vm.name}: {error}")
        call.answer(vm=vm.name, outdated=not error)
        return Exit.UNAVAILABLE if error else Exit.OK


main = Command("kc-outdate", "Mark this node's copy of a guest's disk as outdated.", work, vm_argument)

"""kc-vm-start and kc-vm-stop with several guests. One guest's failure does not affect the others."""

import json
import shlex
from functools import partial

from kisscluster.base import clock
from kisscluster.base.cli import Call, Work, status_of
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.guest_call import GuestCall
from kisscluster.cluster.arguments import PeerCanDoIt, load_node, may_continue_on_peer, named_vms, names_local_path
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import PEER_TIMEOUT, ask_peer

UNIT_OPTIONS = ("direct", "ended", "failed")


class SeveralGuests:
    """The guests of a command line, and how the command has ended for each. Raises Failure for an unknown name."""

    def __init__(self, call: Call) -> None:
        for option in UNIT_OPTIONS:
            if getattr(call.options, option, False):
                raise Failure(Exit.USAGE, f"--{option}: expected one guest")
        self.call, self.local = call, load_node(call)
        self.vms = named_vms(call, self.local)
        self.calls = {vm.name: GuestCall(call, vm.name, []) for vm in self.vms}
        self.statuses: dict[str, int] = {}
        options = [word for word in call.words if word not in self.calls]
        for name, guest_call in self.calls.items():
            guest_call.words = [*options, name]

    def run(self, name: str, step: Work) -> None:
        """Take a step for one guest. Its last step gives its exit status."""
        self.statuses[name] = status_of(self.calls[name], partial(_here_or_on_peer, step))
        self.call.errors = [line for one in self.calls.values() for line in one.errors]  # Ctrl-C reports them, too

    def finish(self, failure: str) -> int:
        """Return the exit status of the first named guest that has failed."""
        failed = {name: call.named("\n".join(call.errors)) for name, call in self.calls.items() if self.statuses[name]}
        if self.call.options.json:
            self.call.answer(vms=[answer for call in self.calls.values() for answer in call.answers], failed=failed)
        if not failed:
            return Exit.OK
        self.call.error(f"{failure}: {', '.join(failed)}")
        return self.statuses[next(iter(failed))]


def start_all(call: Call, start: Work) -> int:
    """One after the other: a start takes seconds, and each must count the memory of those before it."""
    guests = SeveralGuests(call)
    for vm in sorted(guests.vms, key=lambda vm: vm.order):
        guests.run(vm.name, start)
    return guests.finish("the start has failed for")


def _here_or_on_peer(step: Work, call: Call) -> int:
    try:
        return step(call)
    except PeerCanDoIt as refusal:
        if names_local_path(call):
            raise
        if not may_continue_on_peer(call):
            raise Failure(refusal.status, f"{refusal}\nor add --anywhere, which continues on the peer") from None
        return _continue_on_peer(call, refusal.local)


def _continue_on_peer(call: Call, local: LocalNode) -> int:
    """Unlike cluster/forwarding.py, this reads the peer's result, because it is only a part of ours."""
    vm, peer = call.options.vm, local.config.peer.name
    program, *words = call.words_for_peer()
    call.log(f"{vm}: continuing on {peer}")
    command = shlex.join([program, *words] if call.options.json else [program, "--json", *words])
    done = ask_peer(local, command, clock.monotonic() + call.timeout + PEER_TIMEOUT)
    if call.dry:
        print(done.checked(f"{vm}: {peer}"), end="")
        return Exit.OK
    try:
        result = json.loads(done.stdout)
    except ValueError:
        why = done.message or f"exit status {done.status}"
        raise Failure(Exit.UNAVAILABLE, f"{vm}: {peer} has reported no result ({why}): see kc-status") from None
    call.warnings += result.pop("warnings", [])
    error = result.pop("error", "")
    for line in done.stderr.splitlines():
        if (remark := line.removeprefix(f"{program}: ")) not in error:
            call.log(remark)
    if error:
        call.error(error)
    if result:
        call.answer(**result)
    return done.status

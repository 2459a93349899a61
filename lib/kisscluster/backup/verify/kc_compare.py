"""kc-compare: let DRBD compare the two copies of a running guest's disks."""

import argparse
import os
import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from kisscluster.backup.nightly import comparisons, job_history
from kisscluster.backup.nightly.job_failure import NOT_COMPARED
from kisscluster.backup.verify import compare_rules
from kisscluster.backup.verify.compare_record import CompareRecord, note_result
from kisscluster.backup.verify.compare_result import EQUAL, Result
from kisscluster.backup.verify.compare_rules import LogReport, Portion
from kisscluster.base import clock
from kisscluster.base.cleanup import Undo
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed
from kisscluster.base.signals import fail_by_signals
from kisscluster.base.state_names import Lock, Past, Run
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.act.markers import clear_ahead
from kisscluster.cluster.arguments import (
    load_node,
    named_vm,
    not_here,
    on_either_node,
    unit_option,
    vm_argument,
)
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.cluster.peer_ssh import ask_peer

ALGORITHM = "crc32c"  # cheap, and in every kernel
DEFAULT_SHARE = 10  # percent of the time
FIRST_PORTION = 1 << 17  # sectors: 64 MiB
POLL_INTERVAL, WAIT_INTERVAL = 0.2, 2.0  # seconds between checks of DRBD, and of whatever delays the comparison
BLOCK_BYTES = 512 * compare_rules.SECTORS
HEARTBEAT_DELAY = 2.0  # seconds until the peer has seen MARK
RECHECK_DELAY = 60.0  # seconds for a guest to rewrite a page that it changed during a write
MAX_INTERRUPTIONS = 10  # portions in a row
LOCK_TIMEOUT, SSH_TIMEOUT, DRBDADM_TIMEOUT = 5.0, 15.0, 60.0
SETTING, CLEAN = "s", "c"  # steps for Undo: verify-alg may be set, or is not
PORTION_TIMEOUT = 300.0  # seconds for which a repair waits for a running portion


def arguments(parser: argparse.ArgumentParser) -> None:
    vm_argument(parser)
    share = f"share of the time spent comparing (default {DEFAULT_SHARE})"
    parser.add_argument("--share", type=_percent, default=DEFAULT_SHARE, metavar="PERCENT", help=share)
    parser.add_argument("--mend", action="store_true", help="repair differing blocks from the primary copy")
    unit_option(parser, "--nightly")


def _percent(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 100:
        raise argparse.ArgumentTypeError(f"{text}: expected 1 to 100")
    return int(text)


class Comparison:
    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        self.call, self.local, self.vm = call, local, vm
        self.end = clock.monotonic() + call.timeout
        self.log = kernel.Log()
        self.ready = drbd.has_verify_alg(call.runner, vm.name)
        self.begun = False

    def refusal_for_now(self) -> str:
        """Return why the comparison has to wait, or "". Raise Failure if it has to end."""
        node, facts = facts_of(self.local, self.vm)
        why = compare_rules.over(node, facts)
        if not why and clock.monotonic() > self.end:
            why = "it took too long"
        if why:
            result = "not compared to the end" if self.begun else "not compared"
            raise Failure(Exit.AGAIN, f"{self.vm.name}: {result}: {why}")
        return compare_rules.refusal_for_now(node, facts, kernel.read(), self.call.run.read(Run.PLAN) or "")

    def wait_for_turn(self) -> None:
        while self.refusal_for_now():
            clock.sleep(WAIT_INTERVAL)

    def pause(self, seconds: float) -> None:
        """A pause can take minutes, so keep checking whether the comparison has to end."""
        end = clock.monotonic() + seconds
        while (left := end - clock.monotonic()) > 0:
            self.refusal_for_now()
            clock.sleep(min(left, WAIT_INTERVAL))

    def minor(self, volume: int) -> int:
        target = os.readlink(f"{kernel.by_res()}/{self.vm.name}/{volume}")
        return int(os.path.basename(target).removeprefix("drbd"))

    def unset_on_peer(self) -> Completed:
        """Unset verify-alg on the peer too: both nodes must match their resource files when they reconnect."""
        line = shlex.join([drbd.WRAPPER, "net-options", "--verify-alg=", self.vm.name])
        return ask_peer(self.local, line, clock.monotonic() + SSH_TIMEOUT)

    def clean_up(self, last: str) -> None:
        """Stop verifying and unset verify-alg. Raise Failure if that has to be retried."""
        if last != SETTING:
            return
        for device in kernel.volumes(self.vm.name):
            self.halt(int(os.path.basename(device)))
        if self.ready:
            return
        on_peer = self.unset_on_peer()
        state = kernel.read().get(self.vm.name)
        if state is None or state.connection == "StandAlone":
            return  # a reconnect applies the resource file
        if on_peer.status and state.connected:
            raise Failure(Exit.AGAIN, f"{self.vm.name}: drbdadm on {self.local.config.peer.name}: {on_peer.message}")
        ended = drbd.verify_alg(self.call.runner, self.vm.name, "")
        if ended.status:
            raise Failure(Exit.AGAIN, f"{self.vm.name}: drbdadm net-options: {ended.message}")

    def halt(self, volume: int) -> None:
        """Stop a running verification by setting a stop sector that it has passed."""
        minor, end = self.minor(volume), clock.monotonic() + LOCK_TIMEOUT
        if kernel.is_verifying(minor):
            drbd.verify(self.call.runner, self.vm.name, volume, 0, compare_rules.SECTORS)
        while kernel.is_verifying(minor) and clock.monotonic() < end:
            clock.sleep(POLL_INTERVAL)

    def portion(self, part: Portion, undo: Undo) -> LogReport:
        """Compare one portion. The result is not `whole` if the comparison was interrupted.

        verify-alg is set only meanwhile: DRBD on a rebooted node would refuse to connect to a peer that has it.
        """
        minor, name, hindered = self.minor(part.volume), self.vm.name, ""
        self.log.read()
        self.begun = True
        undo.note(SETTING)
        ended = Completed(0, "", "") if self.ready else drbd.verify_alg(self.call.runner, name, ALGORITHM)
        if not ended.status:
            ended = drbd.verify(self.call.runner, name, part.volume, part.start, part.end)
        if ended.status and not self.refusal_for_now():
            raise Failure(Exit.UNAVAILABLE, f"{name}: drbdadm: {ended.message}")
        logged = ""
        while kernel.is_verifying(minor):
            clock.sleep(POLL_INTERVAL)
            logged += self.log.read()  # read often: the kernel keeps only the last lines
            if hindered := hindered or self.refusal_for_now():
                self.halt(part.volume)
        self.end_portion()
        undo.note(CLEAN)
        outcome = compare_rules.parse_log(part.volume, minor, logged + self.log.read())
        return outcome._replace(whole=outcome.whole and not hindered)

    def end_portion(self) -> None:
        """Retry, because DRBD needs some seconds to notice a peer that has just died."""
        end = clock.monotonic() + DRBDADM_TIMEOUT
        while True:
            try:
                return self.clean_up(SETTING)
            except Failure:
                if clock.monotonic() > end:
                    raise
            clock.sleep(POLL_INTERVAL)

    def portions(self, parts: list[Portion], undo: Undo) -> Iterator[tuple[Portion, list[Portion]]]:
        """Compare portion by portion, with pauses. Yield each with its differences."""
        whole = sum(part.blocks for part in parts)
        size, interruptions = FIRST_PORTION, 0
        pause = (100 - self.call.options.share) / self.call.options.share
        while parts:
            self.wait_for_turn()
            part = parts[0]._replace(end=min(parts[0].end, parts[0].start + size))
            with self.call.locked(Lock.VERIFY):
                begun = clock.monotonic()
                outcome = self.portion(part, undo)
            took = clock.monotonic() - begun
            interruptions = 0 if outcome.whole else interruptions + 1
            if interruptions > MAX_INTERRUPTIONS:
                raise Failure(Exit.UNAVAILABLE, f"{self.vm.name}: {NOT_COMPARED}: DRBD does not finish: see dmesg")
            if outcome.whole:
                yield part, outcome.differing
                rest = parts[0]._replace(start=part.end)
                parts = [rest, *parts[1:]] if rest.start < rest.end else parts[1:]
                size = compare_rules.next_size(part.end - part.start, took)
            left = sum(one.blocks for one in parts)
            self.call.progress(f"{self.vm.name}: comparing", (whole - left) * BLOCK_BYTES, whole * BLOCK_BYTES)
            self.pause(took * pause if parts else 0)

    def confirmed(self, found: list[Portion], undo: Undo) -> list[Portion]:
        """Check differences a second time: a page that changed during a write is soon rewritten."""
        places = compare_rules.again(found)
        if not 0 < len(places) < compare_rules.MANY:
            return found
        if self.call.options.share < 100:
            self.pause(RECHECK_DELAY)
        return [one for _, differing in self.portions(places, undo) for one in differing]

    def compare(self, parts: list[Portion], record: CompareRecord, undo: Undo, is_new: bool) -> None:
        for part, found in self.portions(parts, undo):
            record.add(part, sum(one.blocks for one in self.confirmed(found, undo)), is_new)
            if record.leftovers:  # DRBD marks what differs, and any reconnect would resync all of it
                return

    def make_equal(self) -> None:
        """Copy what DRBD has marked so far."""
        self.wait_for_turn()
        if kernel.out_of_sync().get(self.vm.name):
            copy_marked(self.call, self.local, self.vm, prints_risk=False)
            wait_for_repair(self.call, self.local, self.vm)


def disks(name: str) -> list[Portion]:
    return [Portion(volume, 0, size // 512) for volume, size in kernel.sizes(name).items()]


def lock_pair(call: Call, local: LocalNode, name: str) -> None:
    """Raise Failure if the peer is comparing too. If both begin at once, the first node continues."""
    busy = Failure(Exit.AGAIN, f"{local.config.peer.name} is comparing another guest")
    if local.run.has(Run.COMPARING.peer):
        raise busy
    call.write(local.run, Run.COMPARING, name)
    clock.sleep(HEARTBEAT_DELAY)
    if local.run.has(Run.COMPARING.peer) and local.config.me != local.config.nodes[0]:
        raise busy


def prepare(call: Call, local: LocalNode, vm: Vm) -> Comparison:
    """Raise Failure if no comparison can begin now."""
    if (node := facts_of(local, vm)[0]).missing:
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {NOT_COMPARED}: {node.why_unheard}")
    comparison = Comparison(call, local, vm)
    if why := comparison.refusal_for_now():
        raise Failure(Exit.AGAIN, f"{vm.name}: {NOT_COMPARED}: {why}")
    return comparison


def preview(call: Call, name: str, parts: list[Portion]) -> None:
    for part in parts:
        drbd.verify_alg(call.runner, name, ALGORITHM)
        drbd.verify(call.runner, name, part.volume, part.start, part.end)


@contextmanager
def exclusive(comparison: Comparison) -> Iterator[Undo]:
    """Be the pair's only comparison, and clean up afterwards."""
    call, local, vm = comparison.call, comparison.local, comparison.vm

    def clean_up_all(last: str) -> None:
        comparison.clean_up(last)
        call.remove(local.run, Run.COMPARING)

    fail_by_signals()
    with call.locked(Lock.COMPARE, 0), Undo(clean_up_all) as undo:
        lock_pair(call, local, vm.name)
        if not comparison.ready and (on_peer := comparison.unset_on_peer()).status:
            why = f"ssh {local.config.peer.name}: {on_peer.message}"
            raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {NOT_COMPARED}: {why}")
        yield undo


def run(call: Call, local: LocalNode, vm: Vm) -> int:
    comparison = prepare(call, local, vm)
    if call.dry:
        preview(call, vm.name, disks(vm.name))
        return Exit.OK
    with exclusive(comparison) as undo:
        record = CompareRecord(call, local, vm.name, disks(vm.name))
        if record.earlier:
            call.log(f"{vm.name}: continuing the comparison that began {clock.format_time(record.earlier.begun)}")
        comparison.compare(record.old, record, undo, is_new=False)
        if not record.has_damage:
            comparison.compare(record.new, record, undo, is_new=True)
        blocks = record.finish()
    if record.leftovers:
        call.error(f"{vm.name}: its first comparison stopped at blocks that differ, probably old data: see kc-status")
    elif blocks:
        call.error(f"{vm.name}: its two copies differ: {record.found}")
    call.answer(vm=vm.name, same=not blocks, differing=blocks)
    return Exit.NO if blocks else Exit.OK


def copy_marked(call: Call, local: LocalNode, vm: Vm, prints_risk: bool) -> None:
    """Disconnect and reconnect: DRBD then copies the marked blocks. It never overwrites a primary."""
    with call.locked(Lock.GUEST.of(vm.name), LOCK_TIMEOUT):
        node, facts = facts_of(local, vm)
        marked = kernel.out_of_sync().get(vm.name) or 0
        if why := compare_rules.repair_refusal(node, facts, marked):
            raise Failure(Exit.UNSAFE, f"{vm.name}: not repaired: {why}")
        if prints_risk:
            call.log(compare_rules.repair_risk(vm.name, marked))
        # until the reconnect, the guest writes to this copy only
        markers.set_ahead(call, local, vm.name)
        ended = drbd.disconnect_from_primary(call.runner, vm.name)
        if ended.status:
            clear_ahead(call, local, vm.name)
            raise Failure(Exit.UNAVAILABLE, f"{vm.name}: drbdadm disconnect: {ended.message}")
        drbd.connect(call.runner, vm.name)  # if this fails, the next tick connects


def wait_for_repair(call: Call, local: LocalNode, vm: Vm) -> None:
    end = clock.monotonic() + call.timeout
    while not call.dry and not is_repaired(vm.name):
        if why := compare_rules.unheard(facts_of(local, vm)[0]):
            raise Failure(Exit.AGAIN, f"{vm.name}: repair interrupted: {why}")
        if clock.monotonic() > end:
            raise Failure(Exit.TIMEOUT, f"{vm.name}: its copies still differ: see kc-status")
        clock.sleep(POLL_INTERVAL)


def repair_marked(call: Call, local: LocalNode, vm: Vm) -> int:
    # during a portion the peer has a verify-alg, with which it would refuse the reconnect
    with call.locked(Lock.VERIFY, min(PORTION_TIMEOUT, call.timeout)):
        copy_marked(call, local, vm, prints_risk=True)
        wait_for_repair(call, local, vm)
        return report_repair(call, local, vm)


def repair_leftovers(call: Call, local: LocalNode, vm: Vm) -> int:
    """Portion by portion, so that an interruption leaves little marked."""
    comparison = prepare(call, local, vm)
    record = CompareRecord(call, local, vm.name, disks(vm.name))
    risk = compare_rules.leftovers_risk(vm.name, record.new)
    if call.dry:
        call.log(risk)
        preview(call, vm.name, record.new)
        drbd.disconnect_from_primary(call.runner, vm.name)
        drbd.connect(call.runner, vm.name)
        return Exit.OK
    with exclusive(comparison) as undo:
        call.log(risk)
        comparison.make_equal()
        for part, _ in comparison.portions(record.new, undo):
            comparison.make_equal()
            record.note_equal(part)
        return report_repair(call, local, vm)


def report_repair(call: Call, local: LocalNode, vm: Vm) -> int:
    if not call.dry:
        note_result(call, local, vm.name, EQUAL, "repaired")
    if comparisons.progress(local, vm.name):
        call.log(f"{vm.name}: the comparison is unfinished, and may find more differences")
    call.answer(vm=vm.name, same=True, differing=0)
    return Exit.OK


def is_repaired(name: str) -> bool:
    state = kernel.read().get(name)
    return state is not None and state.even and not kernel.out_of_sync().get(name)


def work(call: Call) -> int:
    local = load_node(call)
    vm = named_vm(call, local)
    call.runner.timeout = min(DRBDADM_TIMEOUT, call.timeout)
    _, facts = facts_of(local, vm)
    if not facts.me.running:
        raise not_here(call, local, facts)
    call.progress(f"{vm.name}: {'repairing' if call.options.mend else 'comparing'}")
    if not call.options.mend:
        return run(call, local, vm)
    result = job_history.read(local, Past.COMPARE, vm.name)
    if result and Result.parse(result.text).leftovers:
        return repair_leftovers(call, local, vm)
    return repair_marked(call, local, vm)


PURPOSE = "Compare the two copies of a guest's disks."
DANGER = (
    "--mend overwrites the differing blocks on the node that does not run the guest. "
    "Until that has ended, the guest cannot fail over."
)
MEND_HERE = "add --anywhere, which overwrites the differing blocks on this node"
main = on_either_node(
    Command("kc-compare", PURPOSE, work, arguments, timeout=86400, danger=DANGER),
    only_by_option=lambda options: MEND_HERE if options.mend else "",
)

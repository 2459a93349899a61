"""Overwrite a guest's disks safely: the guest cannot start until a restore or rollback has completed.

Both nodes store the flag `unfinished/VM` like `stopped/VM`, and the newest value wins. Until the first write it ends
with NOT_BEGUN, and kc-quorum clears it if the command dies.
"""

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager

from kisscluster.backup import chosen_disks
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Lock, Run
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.act import drbd
from kisscluster.cluster.act.disk_role import PROMOTE_TIMEOUT, demote, promote_once
from kisscluster.cluster.act.flags import clear_failure, renew_generation, set_flag
from kisscluster.cluster.act.markers import claim
from kisscluster.cluster.act.stopping import power_off, report_power_cut, stop_duration, wait_until_stopped
from kisscluster.cluster.decide.operator_flags import NOT_BEGUN, Flag
from kisscluster.cluster.decide.promote import Promotion, verdict_for_tools
from kisscluster.cluster.for_tools.overwrite_rules import refusal
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import UNKNOWN, LocalNode, facts_of, read_flag
from kisscluster.hypervisor.flushing import flush_both_copies

FLAG_TIMEOUT = 30.0  # seconds for the peer to store the flag
ROLE_TIMEOUT = 40.0  # seconds for the disk to become primary, or secondary again


class Devices(Mapping[int, str]):
    """The paths by volume number. Nobody gets one before both nodes know that the disks are being written."""

    def __init__(self, paths: Mapping[int, str], announce: Callable[[], None]) -> None:
        self._paths, self._announce = paths, announce
        self.is_asked_for = self.may_be_written = False

    def begin(self) -> None:
        if not self.may_be_written:
            self.is_asked_for = True
            self._announce()
            self.may_be_written = True

    def __getitem__(self, number: int) -> str:
        self.begin()
        return self._paths[number]

    def __contains__(self, number: object) -> bool:
        return number in self._paths

    def __iter__(self) -> Iterator[int]:
        return iter(self._paths)

    def __len__(self) -> int:
        return len(self._paths)


class Hold:
    """The flag that keeps the guest down. `intact`: no earlier command has left its disks half written."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm, command: str, writes: Collection[int]) -> None:
        self.call, self.local, self.vm = call, local, vm
        self.node, self.facts = facts_of(local, vm)
        self.mark, self.text = Flags.UNFINISHED / vm.name, f"{local.config.me.name} {storable(command, writes)}"
        self.intact = self.facts.is_intact
        self.mine = set_flag(call, local, self.mark, True, self.text + NOT_BEGUN if self.intact else self.text)

    def take_disk(self, now: bool) -> None:
        call, local, vm, facts = self.call, self.local, self.vm, self.facts
        await_flag(call, local, vm.name, self.mine)
        if now:
            power_off(call, vm.name)
        if not wait_until_stopped(call, local, vm, facts, 2 * stop_duration(vm)):
            raise Failure(Exit.TIMEOUT, f"{vm.name}: the guest did not stop: nothing was changed")
        if (facts.me.running or facts.peer.running) and not now:  # a disk that the backup lacks keeps its data
            report_power_cut(call, vm, self.mark)
        promote_disk(call, local, vm)

    def announce_writes(self) -> None:
        call, local, vm = self.call, self.local, self.vm
        if self.intact:
            self.mine = set_flag(call, local, self.mark, True, self.text, after=self.mine)
            await_flag(call, local, vm.name, self.mine)
            later, disk = facts_of(local, vm)
            fell_silent = self.node.alive and not later.alive
            still_mirrored = disk.me.drbd is not None and disk.me.drbd.connected
            if fell_silent and still_mirrored:
                # the peer's copy would be written while its flag may still read NOT_BEGUN
                raise Failure(Exit.AGAIN, f"{vm.name}: nothing was changed: the peer stopped responding: try again")
        renew_generation(call, local, vm)
        call.progress(f"{vm.name}: writing")

    def release(self) -> None:
        """For a command that has written nothing."""
        if self.intact and read_flag(self.local, self.mark) == self.mine:
            set_flag(self.call, self.local, self.mark, False)


@contextmanager
def rewriting(
    call: Call, local: LocalNode, vm: Vm, command: str, now: bool = False, writes: Collection[int] = ()
) -> Iterator[Devices]:
    """Stop the guest, make its disk primary here, and yield its devices.

    After a failure or power loss with a write, the guest stays down until `command` has succeeded. Then the cluster
    starts it, unless the administrator had stopped it. `now`: power the guest off instead of shutting it down.
    `writes`: the volumes of a whole restore.
    """
    check_allowed(local, vm)
    with call.locked(Lock.REWRITE.of(vm.name), 0):
        hold, paths = Hold(call, local, vm, command, writes), dict[int, str]()
        devices = Devices(paths, hold.announce_writes)
        try:
            hold.take_disk(now)
            paths |= {int(os.path.basename(path)): path for path in kernel.volumes(vm.name)}
            with writable(call, vm.name, paths.values()):
                try:
                    yield devices
                    devices.begin()
                    if not call.dry:
                        call.progress(f"{vm.name}: flushing both copies of its disks")
                        flush_both_copies(paths.values())
                except Failure as failure:
                    advice = f"{vm.name} stays down until this command succeeds: {command}"
                    if hold.intact and not devices.may_be_written:
                        if devices.is_asked_for:  # the announcement has failed, and explains itself
                            raise
                        advice = f"the disks of {vm.name} are unchanged, and it starts again unless you had stopped it"
                    raise Failure(failure.status, f"{failure}\n{advice}") from None
        except BaseException:
            if not devices.may_be_written:
                hold.release()
            raise
        clear_failure(call, local, vm.name)
        finished = set_flag(call, local, Flags.UNFINISHED / vm.name, False)
    # If this node died before the peer knows, the guest would not fail over
    if not wait_for_peer(call, local, lambda: peers_flag(local, vm.name) >= finished, FLAG_TIMEOUT):
        call.warn(f"{local.config.peer.name} has not recorded yet that the disks of {vm.name} are complete")


@contextmanager
def writable(call: Call, name: str, paths: Iterable[str]) -> Iterator[None]:
    """Keep the primary disk from being demoted, and demote it at the end."""
    try:
        with ExitStack() as held:  # DRBD refuses to demote an open device
            for path in () if call.dry else paths:
                held.callback(os.close, os.open(path, os.O_RDWR | os.O_CLOEXEC))
            yield
    finally:
        with call.locked(Lock.GUEST.of(name)):
            ended = demote(call, name, clock.monotonic() + ROLE_TIMEOUT)
    if ended.status:
        # a leftover child process may still have the device open and write to it
        raise Failure(Exit.AGAIN, f"{name}: drbdadm secondary: {ended.status}: {ended.message}")


def check_allowed(local: LocalNode, vm: Vm) -> None:
    node, facts = facts_of(local, vm)
    if why := refusal(node, facts):
        temporary = node.stale or facts.moving or facts.rewriting
        raise Failure(Exit.AGAIN if temporary else Exit.UNSAFE, f"{vm.name}: {local.config.names.put(why)}")


def warn_without_generation(call: Call, vm: Vm) -> None:
    """Call this before the user confirms. Only Windows keeps the clock in local time."""
    if vm.clock == "localtime" and not vm.has_generation:
        risk = "if it is one of several Windows domain controllers, going back in time breaks their replication"
        call.warn(f"{vm.name} has no VM generation ID (hardware {vm.hardware}): {risk}; see kc-rollback(8)")


def storable(command: str, writes: Collection[int]) -> str:
    """Of a command that does not fit, the chosen disks remain: without them, only a whole restore could follow."""
    short = " ".join([UNKNOWN, *chosen_disks.options(chosen_disks.of_command(command))])
    listed = chosen_disks.comment(writes)
    return next(text for text in (command + listed, short + listed, command, UNKNOWN) if as_value(text) == text)


def peers_flag(local: LocalNode, vm: str) -> Flag:
    return Flag.parse(local.run.read(Run.LOCAL.peer / (Flags.UNFINISHED / vm)))


def wait_for_peer(call: Call, local: LocalNode, has_flag: Callable[[], bool], seconds: float) -> bool:
    """Return False if the peer is alive, and still lacks the flag after that time."""
    end = clock.monotonic() + seconds
    while not call.dry and state_files.node_facts(local).alive:
        call.progress(f"waiting for {local.config.peer.name} to record the guest's state")
        if has_flag():
            break
        if clock.monotonic() > end:
            return False
        clock.sleep(POLL_INTERVAL)
    return True


def await_flag(call: Call, local: LocalNode, vm: str, mine: Flag) -> None:
    """Wait until a live peer has stored the flag. Raise Failure if it has set a newer one."""
    peer = local.config.peer.name

    def has_flag() -> bool:
        if read_flag(local, Flags.UNFINISHED / vm) != mine:
            raise Failure(Exit.AGAIN, f"{vm}: {peer} has just begun to overwrite its disks, too")
        theirs = peers_flag(local, vm)
        return theirs.yes and theirs.counter == mine.counter

    if not wait_for_peer(call, local, has_flag, FLAG_TIMEOUT):
        why = f"{peer} did not confirm that the guest must stay down: see kc-status"
        raise Failure(Exit.UNAVAILABLE, f"{vm}: nothing was changed: {why}")


def promote_disk(call: Call, local: LocalNode, vm: Vm) -> None:
    """Promote the disk, also if only the peer's copy is good. No other process may have it open."""
    call.progress(f"{vm.name}: waiting for its disks")
    for kind in ("vm", "promote"):  # also cancels jobs that systemd has queued
        wait_for(call.runner, "stop", unit(kind, vm.name), ROLE_TIMEOUT)
    end = clock.monotonic() + ROLE_TIMEOUT
    with call.locked(Lock.GUEST.of(vm.name)):
        while True:
            node, facts = facts_of(local, vm)
            found = verdict_for_tools(node, facts)
            why, status = found.reason, drbd.REFUSED
            if call.dry and (node.alive or found.kind != Promotion.CLAIM):  # only a living peer can yield
                drbd.primary(call.runner, vm.name)
                return
            if facts.primary:  # left primary by a killed command
                status = drbd.REFUSED if demote(call, vm.name, end).status else 0
                why = "its disk is still in use on this node"
            elif found.kind in (Promotion.GO, Promotion.GO_ALONE):
                before = call.runner.timeout
                call.runner.timeout = PROMOTE_TIMEOUT
                status = promote_once(call, local, vm, found.kind == Promotion.GO_ALONE)
                call.runner.timeout = before
                if status == 0:
                    call.remove(local.run, Run.CLAIM / vm.name)
                    return
            elif found.kind == Promotion.CLAIM:
                claim(call, local, vm)
            may_succeed_later = found.kind != Promotion.STALE_COPY and status in (0, drbd.REFUSED, Exit.AGAIN)
            if call.dry or not may_succeed_later or clock.monotonic() > end:
                raise Failure(Exit.UNSAFE, f"{vm.name}: nothing was changed: {local.config.names.put(why)}")
            clock.sleep(POLL_INTERVAL)

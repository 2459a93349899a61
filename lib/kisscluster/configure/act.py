"""Take the steps of a plan on this node. Each can be interrupted: the next plan follows from what it has left."""

import json
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from math import inf

from kisscluster.backup.api import forget_compared, note_equal, store_pair_id
from kisscluster.base import clock
from kisscluster.base.atomic_write import store, sync
from kisscluster.base.cleanup import Undo
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import State, printable, system_path
from kisscluster.base.state_names import Flags, Lock, Run, Var, planned_file
from kisscluster.base.state_types import FlagName
from kisscluster.base.systemd import unit
from kisscluster.cluster.act import cut_resync, markers, stale_raid
from kisscluster.cluster.act.closed_ports import close_ports
from kisscluster.cluster.act.disk_role import demote
from kisscluster.cluster.act.flags import clear_failure, set_flag
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import CONFIGURE
from kisscluster.cluster.decide.safety_rules import attach_refusal, must_not_connect
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.configure import disks, unit_settings, zeroing
from kisscluster.configure.decide import hold, new_space, resource_text, steps
from kisscluster.configure.decide.guest import with_metadata
from kisscluster.configure.decide.progress import ZEROED, progress
from kisscluster.configure.disks import change
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.flushing import flush_both_copies
from kisscluster.hypervisor.hardware import volume_name

PIECE_TIMEOUT = 86400.0  # seconds; a piece is a hundredth of a large image, and may come from a slow USB disk
DRBD_TIMEOUT, CONNECT_TIMEOUT, REPORT_TIMEOUT, START_TIMEOUT = 60.0, 15.0, 3.0, 40.0
JOURNAL_WINDOW = 600.0  # seconds; a guest may have failed before the round began
REFUSED_BY_PEER = "State change failed: (-10)"
IN_HANDSHAKE = "(-18)"  # "In transient state"
MEANWHILE = "since this run has looked, and is left as it is: run kc-configure again"


def wait_until(condition: Callable[[], object], seconds: float) -> bool:
    end = clock.monotonic() + seconds
    while not condition():
        if clock.monotonic() > end:
            return False
        clock.sleep(POLL_INTERVAL)
    return True


def _has_size(step: steps.Grow) -> bool:
    return kernel.sizes(step.guest).get(step.volume, 0) >= step.size


class Paused(Exception):
    """A step has used its time, and has to be taken again."""


class Actor:
    """For one round. Its methods raise Failure, OSError or Paused."""

    def __init__(self, call: Call, local: LocalNode) -> None:
        self.call, self.local = call, local
        self.begun = clock.monotonic()
        self.progress: list[str] = []

    def take(self, step: steps.Step) -> str:
        """Return the words for the guest's line in the output."""
        call, state = self.call, self.local.state
        match step:
            case steps.Mark(present=True):
                state.write(planned_file(step.name), step.text)
            case steps.Mark() if step.name.startswith(Var.AHEAD.prefix):
                markers.drop_ahead(call, self.local, os.path.basename(step.name))
            case steps.Mark():
                state.remove(planned_file(step.name))
            case steps.MoveMark():
                os.rename(state.path(planned_file(step.old)), state.path(planned_file(step.new)))
                sync(os.path.dirname(state.path(planned_file(step.new))))
            case steps.HoldDown():
                self._hold_down(step.guest, step.fills)
            case steps.KeepStopped():
                set_flag(call, self.local, Flags.STOPPED / step.guest, True, steps.RENAMED)
            case steps.MoveSettings():
                unit_settings.rename(call, step.old, step.guest)
            case steps.ClearFlag():
                set_flag(call, self.local, FlagName(step.name), False)
            case steps.Demote():
                self._demote(step.guest)
            case steps.Release():
                self._release(step)
            case steps.Zeroing():
                self._zero(step)
            case steps.ForgetUnzeroed():
                disks.forget_unzeroed(call, step.path)
            case steps.EnlargeDisk():
                disks.enlarge(call, step.path, step.size)
            case steps.RemoveDisk():
                disks.remove(call, step.path)
            case steps.Attach():
                self._attach(step)
            case steps.Mirror():
                self._mirror(step)
            case steps.FirstCopy():
                change(call, "kc-adjust", "--first-copy", step.guest)
            case steps.Grow():
                return self._grow(step)
            case steps.NoteEqual():
                size = kernel.sizes(step.guest).get(step.volume, 0)
                note_equal(self.local, step.guest, step.volume, step.start, size)
            case steps.CopyPiece():
                self._copy(step)
            case steps.Permit():
                self._permit(step.guest)
            case steps.Define():
                self._define(step)
            case steps.AwaitStart():
                return self._await_start(step)
        return step.words

    def _hold_down(self, name: str, fills: list[int]) -> None:
        """The flag would stop a guest that has started since the plan was made."""
        with self.call.locked(Lock.GUEST.of(name)):
            vm = state_files.vm_facts(self.local, name, "")
            if vm.primary or vm.peer_primary or vm.unfinished not in ("", CONFIGURE):
                raise Failure(Exit.UNSAFE, f"its disks have come into use {MEANWHILE}")
            set_flag(self.call, self.local, Flags.UNFINISHED / name, True, hold.text(self.local.config.me.name, fills))

    def _zero(self, step: steps.Zeroing) -> None:
        begun, deadline = clock.monotonic(), inf if step.seconds is None else self.begun + step.seconds
        if isinstance(step, steps.CreateDisk):
            zeroed = disks.create(self.call, step.path, step.size, step.begun, step.overwritten, deadline)
        else:
            zeroed = disks.prepare_space(self.call, step.path, step.size, deadline)
        if zeroed.done < zeroed.total:
            speed = zeroed.now / max(clock.monotonic() - begun, 0.001)
            name = f"{step.guest}: {step.path} on {step.node}"
            self.progress.append(progress(name, zeroed.done, zeroed.total, speed, ZEROED))
            raise Paused

    def _demote(self, name: str) -> None:
        demote(self.call, name, clock.monotonic() + DRBD_TIMEOUT).checked(f"drbdadm secondary {name}")

    @contextmanager
    def _primary(self, step: steps.CopyPiece) -> Iterator[None]:
        """The first lock shows kc-failover why the disk is primary. The second keeps kc-promote and kc-demote out."""
        with self.call.locked(Lock.REWRITE.of(step.guest)), self.call.locked(Lock.GUEST.of(step.guest)):
            self._check_may_copy(step)
            with self._promoted(step.guest):
                yield

    @contextmanager
    def _promoted(self, name: str) -> Iterator[None]:
        """The disk becomes secondary even if this process is killed."""
        with Undo(lambda _: self._demote(name)):
            change(self.call, "drbdadm", "primary", name)
            yield

    def _release(self, step: steps.Release) -> None:
        file = system_path(resource_text.FILE.format(step.name))
        if State(self.local.config.vm_folder).remove(f"{step.name}.conf"):
            sync(self.local.config.vm_folder)
        if os.path.exists(file):
            change(self.call, "drbdadm", "down", step.name)
            if step.save:
                shutil.copy(file, f"{file}.removed")
                sync(f"{file}.removed")
            os.unlink(file)
            sync(os.path.dirname(file))

    def _attach(self, step: steps.Attach) -> None:
        call, name, note = self.call, step.guest, Run.CONFIGURE / steps.note(step.guest)
        state = kernel.read().get(name)
        if step.blank and state and (state.primary or state.peer_role == "Primary"):  # zeroing can take hours
            raise Failure(Exit.UNSAFE, f"its disks have come into use {MEANWHILE}")
        self.local.run.write(note, "")
        if step.text:  # an error in one file makes drbdadm fail for all guests
            call.runner.do("/lib/drbd/drbdadm-84", "-c", "-", "dump", given=step.text).checked("its DRBD resource")
            store(system_path(resource_text.FILE.format(name)), step.text.encode())
        forget_compared(self.local, name, step.blank)
        if 0 in step.blank:  # the record is of a retired guest with that name
            self.local.state.remove(Var.RAID / name)
        for volume in step.new:
            part = f"{name}/{volume.number}"
            if not call.runner.query("drbdadm", "get-gi", part).status:
                raise Failure(Exit.UNSAFE, f"{volume.path} has got meta-data {MEANWHILE}")
            # without the size, DRBD splits all I/O into 4 KiB until the nodes connect (docs/dev/drbd.md, "Meta-data")
            change(call, "drbdadm", "--", "--force", "--peer-max-bio-size=1M", "create-md", part)
        if step.reconnect:
            self._down(name)
        close_ports(call.runner, self.local.config)
        cut_resync.begin_anew(call, name).checked(f"drbdadm invalidate {name}")
        with call.locked(Lock.GUEST.of(name)):  # between two volumes, kc-outdate would detach the first again
            self._check_may_adjust(name)
            change(call, "drbdadm", "adjust", name)
        self.local.run.remove(note)

    def _check_may_adjust(self, name: str) -> None:
        """`drbdadm adjust` attaches and connects. The facts may have changed since the plan."""
        node = state_files.node_facts(self.local)
        vm = state_files.vm_facts(self.local, name, "", node=node)
        if why := attach_refusal(node, vm) or stale_raid.refusal(self.call, name):
            raise Failure(Exit.UNSAFE, self.local.config.names.put(why))
        is_new = not (vm.me.drbd or vm.peer.drbd or vm.me.takeover)
        if must_not_connect(node, vm) and not is_new:
            why = "its disk must stay disconnected while the peer may still use its own: bring the peer back first"
            raise Failure(Exit.UNSAFE, self.local.config.names.put(why))

    def _down(self, name: str) -> None:
        """A faster peer is already back with other volumes, and the handshake of the odd one blocks a disconnect.

        Force would freeze a guest that has started on the peer meanwhile, so it is not used against a primary peer.
        """
        done = self.call.runner.do("drbdadm", "down", name)
        if REFUSED_BY_PEER in done.message or IN_HANDSHAKE in done.message:
            state = kernel.read().get(name)
            if state and state.peer_role != "Primary":
                change(self.call, "drbdadm", "disconnect", "--force", name)
                done = self.call.runner.do("drbdadm", "down", name)
        done.checked(f"drbdadm down {name}")

    def _left(self, seconds: float) -> float:
        """All guests of a round share the time, so that twenty of them wait no longer than one."""
        return self.begun + seconds - clock.monotonic()

    def _wait_for_drbd(self, name: str, condition: Callable[[Drbd], bool], seconds: float) -> bool:
        return wait_until(lambda: (state := kernel.read().get(name)) and condition(state), seconds)

    def _mirror(self, step: steps.Mirror) -> None:
        """Both copies of a blank volume are zeroed, except where an image will overwrite them."""
        name = step.guest

        def is_settled(state: Drbd) -> bool:
            return state.even or (state.connected and state.connection != "Connected")

        if not self._wait_for_drbd(name, lambda state: state.connected, self._left(DRBD_TIMEOUT)):
            raise Failure(Exit.TIMEOUT, "its disks do not connect: check the storage link and the firewall (kc-doctor)")
        for number in step.blank:
            change(self.call, "drbdadm", "new-current-uuid", "--clear-bitmap", f"{name}/{number}")
        if not self._wait_for_drbd(name, is_settled, REPORT_TIMEOUT):  # docs/dev/drbd.md, "Meta-data"
            change(self.call, "drbdadm", "disconnect", name)
            change(self.call, "drbdadm", "connect", name)
            if not self._wait_for_drbd(name, is_settled, DRBD_TIMEOUT):
                raise Failure(Exit.TIMEOUT, f"its disks are not mirrored: {kernel.read().get(name)}")

    def _grow(self, step: steps.Grow) -> str:
        """DRBD first, then QEMU. A QEMU that starts later sees the new size by itself."""
        name, words = step.guest, ""
        note = Run.CONFIGURE / steps.note(name, step.volume)
        # the resource may have come up only a moment ago
        self._wait_for_drbd(name, lambda state: state.connected or _has_size(step), self._left(CONNECT_TIMEOUT))
        if not (state := kernel.read().get(name)):
            raise Failure(Exit.UNAVAILABLE, f"{volume_name(step.volume)} cannot grow: its DRBD resource is not up")
        peer_is_primary = state.peer_role == "Primary"
        is_responsible = state.primary or (step.home and not peer_is_primary)
        if is_responsible:
            can_grow = state.even and not peer_is_primary
            if not _has_size(step) and not can_grow:
                why = "it can grow only when in sync and not being migrated"
                return f"{volume_name(step.volume)} is {state.connection} {state.disk}/{state.peer_disk}: {why}"
            self._check_no_snapshot(name)
            self.local.run.write(note, "")
            if not _has_size(step):
                with self.call.locked(Lock.GUEST.of(name)), nullcontext() if state.primary else self._promoted(name):
                    self._resize(step)
            if state.primary and not self._resize_in_qemu(name, step.volume):
                return f"the guest sees its larger {volume_name(step.volume)} once its backup has ended: run this again"
            words = step.words
        self.local.run.remove(note)
        return words

    def _check_no_snapshot(self, name: str) -> None:
        """It may be newer than the plan."""
        if self.local.run.has(Run.SNAPSHOT / name) or self.local.run.has(Run.SENT_SNAPSHOT.peer / name):
            raise Failure(Exit.UNSAFE, f"a larger disk would end its snapshot: first kc-snapshot --delete {name}")

    def _resize(self, step: steps.Grow) -> None:
        """The new space is zeroed on both nodes, and needs no resync. But it begins with each node's old meta-data.

        The guest cannot write there yet: its QEMU has the old size, and the lock keeps a start and a move out.
        """
        device, before = f"{kernel.by_res()}/{step.guest}/{step.volume}", kernel.sizes(step.guest)[step.volume]
        change(self.call, "drbdadm", "--", "--assume-clean", "resize", f"{step.guest}/{step.volume}")
        if not wait_until(lambda: _has_size(step), DRBD_TIMEOUT):
            raise Failure(Exit.TIMEOUT, f"{volume_name(step.volume)} has not grown, though DRBD reported no error")
        end = with_metadata(before) + new_space.END  # LVM has rounded the old size up
        zeroing.write_zeroes(device, before, min(end, kernel.sizes(step.guest)[step.volume]))
        sync(device)

    def _resize_in_qemu(self, name: str, number: int) -> bool:
        """False if a backup is in the way."""
        listed = self.call.runner.query("kc-monitor", name, "qmp", "query-named-block-nodes")
        nodes = json.loads("[]" if listed.status == Exit.NO else listed.checked("kc-monitor"))
        seen = {one.get("node-name"): one["image"]["virtual-size"] for one in nodes}
        size = kernel.sizes(name)[number]
        if seen.get(f"disk{number}", size) < size:
            if f"kc-guard{number}" in seen:
                return False
            if f"kc-kept{number}" in seen:  # QEMU cannot resize a disk below the filter of a void snapshot
                self._check_no_snapshot(name)
                change(self.call, "kc-snapshot", "--delete", name)
                self.progress.append(f"{name}: its void snapshot is deleted")
            arguments = json.dumps({"node-name": f"disk{number}", "size": size})
            change(self.call, "kc-monitor", name, "qmp", "block_resize", arguments)
        return True

    def _check_may_copy(self, step: steps.CopyPiece) -> None:
        """The plan may be hours old, and a playbook on another machine may have finished this guest."""
        name, local = step.guest, self.local
        if not step.added:
            if not local.state.has(Var.IMPORT.of(name)) or name in vm_names(local.config):
                raise Failure(Exit.UNSAFE, f"the guest was filled {MEANWHILE}")
            return
        is_only_node = state_files.node_facts(local).missing
        if not (is_only_node or self._wait_for_drbd(name, lambda state: state.even, CONNECT_TIMEOUT)):
            raise Failure(Exit.AGAIN, "its disks are not in sync: see kc-status, and then run kc-configure again")
        if step.added not in hold.filling(state_files.read_flag(local, Flags.UNFINISHED / name)):
            raise Failure(Exit.UNSAFE, f"{volume_name(step.added)} has come into use {MEANWHILE}")

    def _copy(self, step: steps.CopyPiece) -> None:
        with self._primary(step):
            done = self.call.runner.do(*step.argv, timeout=PIECE_TIMEOUT)
            if done.status:
                raise Failure(Exit.UNAVAILABLE, done.message or f"the copy ended with status {done.status}")
            flush_both_copies(kernel.volumes(step.guest))
        if step.done < step.total:
            speed = step.size / max(clock.monotonic() - self.begun, 0.001)
            self.progress.append(progress(step.guest, step.done, step.total, speed))

    def _permit(self, name: str) -> None:
        if state_files.read_flag(self.local, Flags.STOPPED / name).yes:
            set_flag(self.call, self.local, Flags.STOPPED / name, False)
        clear_failure(self.call, self.local, name)

    def _define(self, step: steps.Define) -> None:
        store_pair_id(self.call, self.local)  # a pair counts as new only until its first guest
        store(f"{self.local.config.vm_folder}/{step.guest}.conf", step.text.encode())
        self.call.wake("quorum")

    def _runs_here(self, name: str) -> bool:
        """running/VM is written before QEMU starts, and stays while systemd retries. So QEMU has to answer."""
        return self.local.run.has(Run.RUNNING / name) and qemu.answers(self.local.run.root, name, REPORT_TIMEOUT)

    def _await_start(self, step: steps.AwaitStart) -> str:
        name, run, config = step.guest, self.local.run, self.local.config
        node = state_files.node_facts(self.local)
        seconds = 0 if node.stale or node.maintenance else self._left(START_TIMEOUT)

        def is_on_peer() -> bool:
            return state_files.vm_facts(self.local, name, "").peer.running

        def boots() -> bool:
            return not self.call.runner.do("kc-monitor", name, "boot", step.iso).status

        wait_until(lambda: self._runs_here(name) or is_on_peer() or run.has(Run.FAILED / name), seconds)
        if runs_here := self._runs_here(name):
            words = f"runs on {config.me.name}"
        elif is_on_peer():
            words = f"is starting on {config.peer.name}: see kc-status"
        elif run.has(Run.FAILED / name):
            why = qemu.last_error(self.call.runner, unit("vm", name), clock.wall() - JOURNAL_WINDOW) or "its QEMU ended"
            advice = f"correct that, then: kc-configure && kc-vm-start {name}"
            words = printable(f"failed to start on {config.me.name}: {why}; {advice}")
        else:
            words = "does not run yet: see kc-status"
        if not step.iso:
            return words
        if runs_here and wait_until(boots, START_TIMEOUT):
            return f"{words} from the CD"
        return f"{words}; to boot the CD: kc-monitor {name} boot {step.iso}"

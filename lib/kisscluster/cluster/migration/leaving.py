"""The steps of a node's shutdown, apart from the migrations themselves."""

from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Lock, Run
from kisscluster.base.systemd import enqueue
from kisscluster.cluster.act import drbd
from kisscluster.cluster.arguments import load_node, named_vm
from kisscluster.cluster.decide.drbd_state import FAILED_DISK
from kisscluster.cluster.decide.migration.deadline import OLD_FAULT, how_to_leave, may_pass, patience, rarely_passes
from kisscluster.cluster.decide.migration.protocol import DONE_TIMEOUT, refusal
from kisscluster.cluster.decide.plan import Verb
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.decide.safety_rules import awaits_ahead, awaits_failover, leaves_behind, waits_for_proof
from kisscluster.cluster.migration.scheduling import attempts, running_here, shutdown_allows
from kisscluster.cluster.observe import kernel, resync
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.migration_queue import time_budget, until_deadline
from kisscluster.cluster.observe.state_files import LocalNode, facts_of, facts_of_all
from kisscluster.hypervisor import qemu

AHEAD_TIMEOUT, AHEAD_INTERVAL = 5.0, 0.2  # seconds for the peer to set `ahead` on the disks that it will have alone
FAILOVER_TIMEOUT = 30.0  # seconds; the peer starts a few guests at a time, and may have no memory for this one
HEARTBEAT = "kc-heartbeat.service"
HEARTBEAT_LATE = 2.0  # seconds without a sign of life, after which systemd is asked about it


class Deadline:
    """By when the migrations of this shutdown must end. A battery may set an earlier time."""

    def __init__(self, call: Call) -> None:
        self.run, self.end = call.run, clock.boottime() + call.timeout
        with suppress(OSError, Failure):  # the guests must leave even so
            local = load_node(call)
            self.end = min(self.end, clock.boottime() + shutdown_allows(running_here(local, known_vms(local)[0])))
            if not call.dry:
                call.write(local.run, Run.LEAVE_DEADLINE, f"{self.end:.0f}")

    def is_over(self) -> bool:
        """Both nodes get time to cancel a migration, so that the guest can boot on the peer."""
        return min(self.end - clock.boottime(), until_deadline(self.run, leaving=True)) < -DONE_TIMEOUT


def heartbeat_age(call: Call) -> float:
    """Seconds since its last sign of life. 0 if it has never run."""
    try:
        return clock.boottime() - float(call.run.read(Run.ALIVE) or "")
    except ValueError:
        return 0.0


def restart_heartbeat(call: Call) -> None:
    """No guest can migrate without kc-heartbeat, and systemd restarts nothing during a shutdown."""
    if call.runner.query("systemctl", "--quiet", "is-failed", HEARTBEAT).status:
        return
    call.log("kc-heartbeat has failed: starting it again")
    call.runner.do("systemctl", "--job-mode=ignore-dependencies", "start", HEARTBEAT)
    enqueue(call.runner, "stop", [HEARTBEAT])  # this job waits for the guests, like the shutdown's own


class Wait:
    """A shutdown waits for its migrations, and for whatever keeps a guest from migrating and may pass."""

    def __init__(self, call: Call) -> None:
        self.call, self.reason = call, ""
        self.has_begun, self.since = False, clock.monotonic()
        self.was_dead = True
        self.doubted: dict[str, float] = {}  # by guest: since when it has had a fault that rarely passes

    def continues(self) -> bool:
        run, before, self.reason = self.call.run, self.reason, ""
        age = heartbeat_age(self.call)
        if age > HEARTBEAT_LATE:
            restart_heartbeat(self.call)
        if age > OLD_FAULT:
            return False  # without kc-heartbeat not even a cancelled migration ends
        if {*run.names(Run.OUTGOING), *run.names(Run.INCOMING)} - set(run.names(Run.HUNG)):
            self.doubted.clear()
            self.has_begun, self.was_dead, self.since = True, False, clock.monotonic()
            return True
        with suppress(OSError, Failure):
            self.reason = next(iter(self._refusals(load_node(self.call))), "")
        if self.reason and not before:
            self.call.log(f"the shutdown waits for {self.reason}")
        waited = clock.monotonic() - self.since
        return bool(self.reason) and waited < patience(self.has_begun, run.has(Run.POWER_DEADLINE))

    def _refusals(self, local: LocalNode) -> list[str]:
        vms, now, found = running_here(local, known_vms(local)[0]), clock.monotonic(), []
        resyncs = resync.read([vm.name for vm in vms])
        is_run_full = bool(kernel.why_unwritable(local.run.root))
        for vm, node, facts in facts_of_all(local, vms):
            self.was_dead &= node.dead
            time, decision = time_budget(local, node), decide(node)
            has_qemu = not qemu.Process(local.run, vm.name).gone(0)  # a shutdown restarts none that has crashed
            if time.seconds <= 0 or not (has_qemu and may_pass(node, facts, self.was_dead)):
                continue
            tried = attempts(local, vm, facts)
            if not rarely_passes(node, facts, tried.held, resyncs.may_end(vm.name, time.seconds)):
                self.doubted.pop(vm.name, None)
            elif now - self.doubted.setdefault(vm.name, now) >= OLD_FAULT:
                continue
            peer_may_boot = decision.fence and waits_for_proof(node, facts)
            is_resyncing = facts.connected and not facts.me.same and facts.me.disk not in FAILED_DISK
            self.has_begun |= peer_may_boot or is_resyncing
            if why := refusal(node, facts):
                found.append(f"{vm.name}: {why}")
            elif decision.kind != Share.NONE or is_run_full or (time.hurry and not time.restart):
                found.append(f"{vm.name}: this node has a fault that may pass: see kc-status")
            elif how_to_leave(node, facts, tried, time, True) == Verb.RETRY:
                found.append(f"{vm.name}: {facts.me.missed or 'it may be shutting down'}")
        return found


def disconnect_disks(call: Call, local: LocalNode, guests: list[Vm]) -> None:
    """Wait for the peer's `ahead`. Then disconnect each disk that is left behind."""
    every = facts_of_all(local, guests)
    end = clock.monotonic() + (0 if call.dry else AHEAD_TIMEOUT)
    vms = [vm for vm, node, facts in every if leaves_behind(node, facts) or awaits_ahead(node, facts)]
    while vms:
        left = []
        for vm in vms:
            node, facts = facts_of(local, vm)
            if awaits_ahead(node, facts):
                left.append(vm)
            elif leaves_behind(node, facts):
                with suppress(Failure), call.locked(Lock.GUEST.of(vm.name), 0):
                    drbd.disconnect_from_primary(call.runner, vm.name)
        vms = left if clock.monotonic() < end else []
        clock.sleep(AHEAD_INTERVAL if vms else 0)


def hand_over(call: Call, seconds: float) -> None:
    """Wait until the peer has taken the disk of a guest that was shut down here. kc-heartbeat runs for that long."""
    end = clock.monotonic() + min(seconds, FAILOVER_TIMEOUT)
    with suppress(OSError, Failure):  # the disk is secondary, which is all that was asked
        if call.run.has(Run.LEAVE_DEADLINE):  # this guest has migrated, and stays mirrored until the others have left
            return
        local = load_node(call)
        vm = named_vm(call, local)
        while awaits_failover(*facts_of(local, vm)) and clock.monotonic() < end:
            clock.sleep(POLL_INTERVAL)
        disconnect_disks(call, local, [vm])

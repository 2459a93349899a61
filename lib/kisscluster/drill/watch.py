"""The part of the surviving node: watch the failover without helping it, and switch the peer on again."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.journal import split_key
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.decide.facts import DRILL_GUEST
from kisscluster.cluster.decide.start_order import Guest, too_small
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.capacity import all_guests, node_capacity
from kisscluster.cluster.observe.state_files import LocalNode, peer_start, vm_facts
from kisscluster.drill import guest, network, rules
from kisscluster.drill.api import ARMED, JOINED, READY, RESETS
from kisscluster.drill.session import OVER, POLL, Relayed, Session, failed
from kisscluster.power.api import power_on

SAMPLE, LOOK = 0.1, 0.5  # seconds between two reads of the guest's disk, and of the facts
MAX_LOAD = 0.03  # share of a processor for reading the facts: watching must not slow the failover
POWER_ON_INTERVAL, POWER_ON_TIMEOUT = 30.0, 60.0  # seconds
WAIT_FOR_RESET = 600.0  # seconds; the peer syncs its file systems first


def prepare(drill: Session) -> None:
    """Make this node's half of the guest. Ends when the peer may reset itself."""
    call, local = drill.call, drill.local

    def is_announced() -> bool:
        echo.answer()
        ready = local.run.has(Run.EVEN / DRILL_GUEST) and not local.run.has(Run.LEAVING.peer)
        return ready and drill.heard()[0] == RESETS

    guests = [*all_guests(local, guest.real_guests(local)), Guest(DRILL_GUEST, 0, guest.MEMORY)]
    if too_small(guests, node_capacity(local)):
        raise Failure(Exit.UNAVAILABLE, "no drill is possible: this node has no room for one more guest")
    guest.make_disk(call, local)
    drill.publish(JOINED)
    drill.need(guest.is_mirrored, "the drill's disk is not mirrored")
    guest.define(call, local, local.config.peer.name)
    with network.Echo(local) as echo:
        drill.publish(READY)
        seconds = WAIT_FOR_RESET + rules.MIGRATION_TIME * (len(guests) - 1)
        drill.need(is_announced, "the peer did not get ready for its reset", seconds)
    local.state.write(Var.DRILL, ARMED)


class Stopwatch:
    """Times the failover on this node's clock alone: the guest's last write on the peer marks the reset."""

    def __init__(self, local: LocalNode, needs_ping: bool) -> None:
        self.local, self.needs_ping = local, needs_ping
        self.writes, self.boots = guest.counters(local)
        self.reset = clock.monotonic()
        self.first_write = self.answered = 0.0

    def sample(self, probe: network.Probe) -> None:
        (writes, boots), now = guest.counters(self.local), clock.monotonic()
        if boots == self.boots and writes != self.writes:
            self.writes, self.reset = writes, now
        elif boots != self.boots:
            self.first_write = self.first_write or now
        if self.needs_ping and not self.answered:
            probe.poll()
            self.answered = now if probe.answers[network.PING] else 0.0

    def sight(self) -> rules.Sight:
        local = self.local
        node, (writes, boots) = state_files.node_facts(local), guest.counters(local)
        silence, _, status = (local.run.read(Run.FENCE_LOGGED) or "").partition(" ")
        return rules.Sight(
            node,
            vm_facts(local, DRILL_GUEST, local.config.peer.name, node=node),
            fence_status=status if silence == str(node.links.silence) else "",
            pending=split_key(local.run.read(Run.PENDING / DRILL_GUEST) or "")[0],
            qemu=local.run.has(Run.VM.folder(DRILL_GUEST) / "qmp"),
            wrote=boots != self.boots and writes > self.writes + 2,  # a write proves that the last was acknowledged
            answered=bool(self.answered) or not self.needs_ping,
        )

    @property
    def seconds(self) -> float:
        return max(self.first_write, self.answered) - self.reset


def is_back(local: LocalNode, before: str) -> bool:
    node = state_files.node_facts(local)
    return node.alive and not node.stale and peer_start(local) != before


def has_called_off(drill: Session, before: str) -> bool:
    """The peer has ended the drill, or has left it without a reset."""
    phase, _ = drill.heard()
    return phase == OVER or (not phase and peer_start(drill.local) == before)


def failover(drill: Session, before: str) -> float:
    """Return the seconds that the failover took, or raise Failure. `before`: the peer's boot before its reset."""
    local, deadtime = drill.local, drill.local.config.deadtime
    watch, since = Stopwatch(local, drill.heard()[1] == network.PING), clock.wall()
    last = rules.Stuck(rules.DETECTION, "")
    begun, due = 0.0, 0.0  # when the step `last` began, and when the facts are read next
    extra = dict.fromkeys((rules.DETECTION, rules.FENCING), 3 * deadtime)  # seconds that a step may wait on purpose
    with network.Probe(local) as probe:
        extra[rules.NETWORK] = network.spanning_tree(local).seconds + probe.round_time
        drill.publish(ARMED)
        while True:
            clock.sleep(SAMPLE)
            watch.sample(probe)
            if (now := clock.monotonic()) < due:
                continue
            seen = watch.sight()
            due = now + min(deadtime, max(LOOK, (clock.monotonic() - now) / MAX_LOAD))
            if seen.node.alive and has_called_off(drill, before):
                drill.check_peer()
            if (stuck := rules.stuck_at(seen)) is None:
                watch.sample(probe)
                return watch.seconds
            returned = stuck.step == rules.DETECTION and (last.step != rules.DETECTION or is_back(local, before))
            if returned and rules.is_too_early(last, now - watch.reset, deadtime):
                raise Failure(Exit.CANNOT_TELL, "the drill has no result: the peer was back before a failover was due")
            if not returned:
                if stuck.step != last.step:
                    begun = now
                last = stuck
            is_overdue = now - max(begun, watch.reset) > rules.STEP_TIME + extra.get(last.step, 0.0)
            if returned or last.final or is_overdue:
                error = guest.start_error(drill.call, since) if last.step == rules.QEMU else ""
                raise failed(last.step, last.reason + error)


def stop_fencing(call: Call) -> None:
    """A slow fence command must not switch the peer off after its return. The tick restarts it for a real guest."""
    call.runner.do("systemctl", "stop", "kc-fence.service")


def switch_peer_on(call: Call, local: LocalNode) -> str:
    """Return why that failed, or ""."""
    return power_on(call, local.config, POWER_ON_TIMEOUT)


def await_return(drill: Session, before: str, boot_time: float) -> None:
    """Raises Failure unless the peer comes back. A fence device that is still busy may miss one power_on."""
    end = clock.monotonic() + boot_time
    tried, failure = -POWER_ON_INTERVAL, ""
    while not is_back(drill.local, before):
        if clock.monotonic() > end:
            why = failure or "look at its console"
            raise failed("return", f"the peer was not back {boot_time:g} s after the failover; {why}")
        if clock.monotonic() - tried >= POWER_ON_INTERVAL:
            failure = switch_peer_on(drill.call, drill.local)
            tried = clock.monotonic()
        clock.sleep(POLL)


def watch(drill: Session, boot_time: float) -> tuple[Exit, str]:
    """Return the outcome of a drill in which the peer was reset. Raises Failure if it was not."""
    before = peer_start(drill.local)
    with drill.undisturbed():
        prepare(drill)
        try:
            seconds = failover(drill, before)
            outcome = Exit.OK, f"the drill of the peer passed: the failover took {seconds:.1f} s"
            if delay := network.spanning_tree(drill.local):
                outcome = Exit.OK, f"{outcome[1]}; {delay}"
        except Failure as failure:
            if isinstance(failure, Relayed) or failure.status not in (Exit.NO, Exit.CANNOT_TELL):
                raise
            outcome = failure.status, str(failure)
        if outcome[0] == Exit.NO:
            drill.record_failure(Failure(*outcome))
        elif outcome[0] == Exit.OK:
            drill.record_pass(seconds)
        guest.remove(drill.call, drill.local)
    stop_fencing(drill.call)
    try:
        await_return(drill, before, boot_time)
    except Failure as failure:
        reason = f"{outcome[1]}; {failure}" if outcome[0] == Exit.NO else str(failure)
        outcome = Exit.NO, reason
        drill.record_failure(Failure(*outcome))
    return outcome

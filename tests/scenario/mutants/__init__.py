"""Deliberate bugs: most remove one rule of docs/dev/data-safety.md. A test must find each.

    python3 -m tests.scenario.mutants.find NAME     search until it is found, and keep the shortest scenario
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from math import inf
from pathlib import Path
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

from kisscluster.base.state_names import Run, Var
from kisscluster.base.state_types import VarFolder
from kisscluster.cluster.act.reset import sysrq_trigger
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import GONE, LOST, NEW, STEADY, Copy, Links, NodeFacts
from kisscluster.cluster.decide.fence_peer import DrbdAnswer, Step
from kisscluster.cluster.decide.identifiers import Standing
from kisscluster.cluster.decide.migration.reasons import TIMED_OUT
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.plan import Verb
from kisscluster.cluster.decide.promote import NO_GOOD_COPY, Promotion, verdict_for_tools
from kisscluster.cluster.decide.quorum import Share
from kisscluster.cluster.decide.safety_rules import may_go_alone
from kisscluster.cluster.observe.state_files import LocalNode

ROOT = Path(__file__).parent.parent.parent.parent
FOUND = Path(__file__).parent
Change = Callable[[Any], Any]  # from what is right to what is wrong


@dataclass(frozen=True)
class Mutant:
    """One bug, as changes to named functions and constants of kisscluster."""

    name: str
    what: str
    changes: dict[str, Change]

    def made(self) -> list[tuple[Any, str, Any, Any]]:
        """Each change as its module or class, name, right value and wrong value. An unknown name raises ValueError."""
        out = []
        for path, change in self.changes.items():
            place, _, name = path.rpartition(".")
            try:
                home = resolve_name(f"kisscluster.{place}")
                right = inspect.getattr_static(home, name)
                out.append((home, name, right, change(right)))
            except (ImportError, AttributeError, TypeError) as error:
                raise ValueError(f"{self.name}: {path}: {error}") from None
        return out

    def plant(self) -> None:
        """Apply the changes to this process, also in modules that imported a function by its name."""
        for home, name, right, wrong in self.made():
            setattr(home, name, wrong)
            for module in list(sys.modules.values()) if callable(right) and isinstance(home, ModuleType) else []:
                for other in [key for key, value in vars(module).items() if value is right]:
                    setattr(module, other, wrong)


def answers(change: Callable[..., Any]) -> Change:
    """Change a function's result. `change` gets the right result and the arguments."""
    def wrong(right: Any) -> Any:
        if isinstance(right, property):
            return property(wrong(right.fget))
        inspect.signature(change).bind(None, *inspect.signature(right).parameters)
        return wraps(right)(lambda *asked: change(right(*asked), *asked))
    return wrong


def hears(change: Callable[..., tuple[Any, ...]]) -> Change:
    """Change a function's arguments."""
    def wrong(right: Any) -> Any:
        inspect.signature(change).bind(*inspect.signature(right).parameters)
        return wraps(right)(lambda *asked, **named: right(*change(*asked, **named)))
    return wrong


def becomes(function: Callable[..., Any]) -> Change:
    """Replace a function."""
    def wrong(right: Any) -> Any:
        inspect.signature(function).bind(*inspect.signature(right).parameters)
        return function
    return wrong


def in_two_reads(facts: NodeFacts, place: LocalNode) -> NodeFacts:
    """Read the state of the ping address after the other facts."""
    then = Links.parse(place.run.read(Run.LINKS) or "") or facts.links
    return facts._replace(links=facts.links._replace(ping=then.ping))


def marked(call: Any, place: Any, vm: Any) -> bool:
    """Write `ahead` without the second check."""
    call.write(place.state, Var.AHEAD / vm.name, "")
    return True


def reads_first(right: Any) -> Any:
    """A run of kc-failover that removes its wake-up file last."""
    def once(call: Any) -> int:
        remove, flag = call.remove, "wake/failover"
        call.remove = lambda state, name: name != flag and remove(state, name)
        try:
            return int(right(call))
        finally:
            call.remove = remove
            remove(call.run, flag)
    return once


def at_once(runner: Any, is_frozen: Any) -> None:
    """Reset the node without a last check of the disk."""
    runner.put(sysrq_trigger(), "b")  # a unit test runs this with a real Runner


def as_if_good(vm: Any) -> Any:
    return vm._replace(me=vm.me._replace(drbd=vm.me.drbd._replace(disk="UpToDate"))) if vm.connected else vm


NO = answers(lambda right, *_: False)
HOME = hears(lambda kind, node, vm: (kind, node, vm._replace(me=vm.me._replace(drbd=None, ahead=False), peer=Copy())))

# The rules of docs/dev/data-safety.md, by the numbers of the mutants that lack them; other numbers are other planted bugs
RULES = {
    1: "One line", 2: "New facts only", 3: "Hold without quorum", 4: "Lost is not gone", 5: "The good copy first",
    6: "Give up only what the other can take", 7: "Even by both reports", 8: "Even by both reports",
    9: "Only one node wins", 10: "Mark first, check second", 11: "Half a copy is not ahead",
    12: "No claim against a primary", 13: "Mark first, check second", 14: "The higher counter wins",
    15: "New facts only", 16: "No promotion that waits", 17: "The newest copy is never outdated",
    18: "Fire the handler again", 19: "New facts only", 20: "The only good copy",
    21: "The survivor keeps its guest", 22: "Not in step", 24: "New facts only",
    25: "Good beside a failed disk is not good", 27: "Mark first, check second",
    23: "A hung node leaves only good copies behind", 26: "A hung node waits for its peer",
    28: "One machine is the peer", 29: "Missing permits no write",
    30: "A booted node listens first", 31: "No start in a split brain", 32: "Both copies are read after a boot",
    85: "A late disk", 88: "No guest on a partly good copy", 89: "An old instance never writes again",
    99: "A handover waits for the peer's flush"}

MUTANTS = [
    Mutant("01-links-are-read-twice", "the peer's state and the ping address are read at different times", {
        "cluster.observe.state_files.node_facts": answers(in_two_reads)}),
    Mutant("02-pings-from-before-the-silence", "a ping sent before the silence counts (and no ping of the peer is a trace)", {
        "cluster.heartbeat.liveness.Liveness.ping_up": becomes(lambda heart, now: now - heart.switch < heart.times.deadtime),
        "cluster.heartbeat.liveness.Liveness.trace": becomes(lambda heart, now: heart.alive(now) or heart.drbd_connected)}),
    Mutant("03-no-quorum-stops-guests", "without quorum guests are stopped", {
        "cluster.decide.quorum.decide": answers(lambda found, _: (
            found if found.quorum or found.stale else found._replace(kind=Share.NONE))),
        "cluster.decide.safety_rules.may_give_up": becomes(lambda node, vm: not node.alive or (vm.me.same and node.peer.fit))}),
    Mutant("04-lost-is-gone", "a LAN that is lost for a moment counts as gone", {
        "cluster.heartbeat.liveness.Liveness.lan": answers(lambda lan, *_: GONE if lan == LOST else lan)}),
    Mutant("05-always-at-home", "a guest belongs at home, even if the peer has the newest data", {
        "cluster.decide.safety_rules.belongs_here": HOME}),
    Mutant("06-give-up-what-the-peer-cannot-take", "a guest is given up in any state of its copies", {
        "cluster.decide.safety_rules.may_give_up": becomes(lambda node, vm: node.alive)}),
    Mutant("06-migrate-to-a-failed-disk", "any connected peer counts as a good copy", {
        "cluster.decide.safety_rules.peer_has_good_copy": becomes(lambda vm: vm.connected),
        "cluster.decide.promote.verdict": becomes(lambda node, vm: verdict_for_tools(node, vm)),
        "cluster.commands.kc_vm_start.disk_refusal": answers(lambda right, *_: "" if right == NO_GOOD_COPY else right),
        "cluster.decide.migration.protocol.can_receive": becomes(lambda vm: vm.connected)}),
    Mutant("07-even-by-one-report", "this node's own report is enough for even", {
        "cluster.decide.sync_marks.next_even": hears(lambda before, me, peer, last: (before, me, me, Copy()))}),
    Mutant("08-even-while-one-is-ahead", "even is set while a copy is still ahead", {
        "cluster.decide.sync_marks.next_even": hears(lambda before, me, peer, last: (
            before, me._replace(ahead=False), peer, last._replace(ahead=False)))}),
    Mutant("09-doubt-after-a-whole-deadtime", "the doubt begins as late as a failover", {
        "cluster.heartbeat.contest.Terms.max_gap": answers(lambda right, _: 2 * right),
        "cluster.heartbeat.contest.Terms.max_lost": answers(lambda right, _: 2 * right)}),
    Mutant("09-short-gaps-do-not-add-up", "only a single long gap makes a node doubt", {
        "cluster.heartbeat.contest.Terms.max_lost": answers(lambda *_: inf)}),
    Mutant("09-a-win-ends-with-a-gap", "a gap cancels a failover that waits for the fence command", {
        "cluster.heartbeat.contest.Contest.unbroken": answers(lambda _, contest: not contest.doubts)}),
    Mutant("09-a-short-gap-cancels-a-failover", "the limit for an older peer always holds", {
        "cluster.heartbeat.contest.Terms.max_gap": answers(lambda _, terms: terms.deadtime / 2)}),
    Mutant("09-both-win-on-a-parted-lan", "the ping address still votes for both nodes after the LAN has parted them", {
        "cluster.heartbeat.liveness.Liveness._update_parted": becomes(lambda heart, now, network, lan: None)}),
    Mutant("10-ahead-is-written-afterwards", "the marker ahead comes after the first write", {
        "cluster.act.markers.mark_ahead": becomes(lambda call, place, vm: True)}),
    Mutant("11-ahead-stays-on-half-a-copy", "the marker ahead stays on a copy that is being overwritten", {
        "cluster.decide.sync_marks.is_mirrored": answers(lambda over, me, *_: over and me.same)}),
    Mutant("12-claim-against-a-primary", "a node claims a disk that is primary or ahead on the peer", {
        "cluster.decide.facts.VmFacts.peer_primary": answers(lambda primary, vm: primary and vm.connected)}),
    Mutant("12-a-start-beside-a-stalled-heartbeat", "a guest is taken from a peer that still answers ARP", {
        "cluster.decide.safety_rules.runs_unheard": NO}),
    Mutant("13-ahead-without-a-second-check", "ahead is written without the second check", {
        "cluster.act.markers.mark_ahead": becomes(marked)}),
    Mutant("14-the-peers-flag-always-wins", "the peer's flag wins, even with the lower counter", {
        "cluster.decide.operator_flags.Flag.__gt__": becomes(lambda flag, other: flag != Flag())}),
    Mutant("15-old-reports-count", "a report from before the event counts", {
        "cluster.heartbeat.liveness.Liveness.knows": becomes(lambda heart, vm: heart.peer_boot != "")}),
    Mutant("16-promotion-waits-in-the-kernel", "drbdadm primary is called and its handler waits", {
        "cluster.decide.promote.verdict": answers(lambda found, *_: found._replace(kind=Promotion.GO) if found.kind == Promotion.CLAIM else found),
        "cluster.decide.fence_peer.answer": answers(lambda code, *_: Step.WAIT if code == DrbdAnswer.REFUSED else code)}),
    Mutant("17-the-newest-copy-is-outdated", "a copy is outdated only because the peer is primary", {
        "cluster.decide.safety_rules.outdate_refusal": hears(lambda node, vm: (
            node, vm._replace(me=vm.me._replace(ahead=False, yields=True))))}),
    Mutant("18-the-handler-is-never-fired-again", "a lost answer of the handler is never asked for again", {
        "cluster.decide.plan.plan": hears(lambda decision, node, vms, patience: (decision, node, vms, 1e9))}),
    Mutant("19-ahead-needs-no-claim", "a node that is ahead starts without a new report from its living peer", {
        "cluster.decide.promote._disconnected": answers(lambda found, node, vm, _: (
            found._replace(kind=Promotion.GO_ALONE) if found.kind == Promotion.CLAIM and may_go_alone(node, vm) else found))}),
    Mutant("20-yield-to-a-failed-disk", "a node yields to a primary whose disk has failed, and is not ahead of it", {
        "cluster.decide.sync_marks.next_yields": hears(lambda before, me, peer, *others: (
            before, me, peer._replace(drbd=peer.drbd and peer.drbd._replace(disk="UpToDate")), *others)),
        "cluster.decide.drbd_state.Drbd.only_copy": answers(lambda alone, disk: disk.running_alone)}),
    Mutant("21-the-survivor-stops-its-guest", "a guest that runs twice stops away from home, even if ahead", {
        "cluster.decide.safety_rules.must_end": hears(lambda node, vm: (node, vm._replace(me=vm.me._replace(ahead=False))))}),
    Mutant("22-in-step", "both nodes promote, refuse each other, and retry at the same moment", {
        "cluster.commands.kc_promote.RETRY_DELAY_AWAY": lambda seconds: 0.1}),
    Mutant("23-reset-with-the-only-good-copy", "a node whose disk hangs resets itself whatever its peer's copies are", {
        "cluster.decide.hung_disk._peer_has_good_copy": becomes(lambda vm: True)}),
    Mutant("24-markers-from-old-facts", "the heartbeat's old report on a disk is believed", {
        "cluster.observe.state_files.vm_facts": hears(lambda place, name, home, disks=None, node=None: (
            place, name, home, {name: Drbd.parse(place.run.read(f"drbd/{name}"))}, node))}),
    Mutant("25-good-beside-a-failed-disk", "a copy that is good only beside a failed disk is promoted", {
        "cluster.decide.safety_rules.only_by_failure": NO}),
    Mutant("26-reset-beside-an-unfit-peer", "a node whose disk hangs resets itself though its peer would not take over", {
        "cluster.decide.hung_disk._pair_refusal": becomes(lambda node, peer: "")}),
    Mutant("27-about-to-continue-is-not-even", "a node loses even by writing its own ahead", {
        "cluster.decide.sync_marks.next_even": answers(lambda even, before, me, *_: even and not me.ahead)}),
    Mutant("28-whoever-has-the-secret-is-the-peer", "any machine with the pair's names and secret is the other node", {
        "cluster.heartbeat.peer_identity.Identity.recognise": answers(lambda right, *_: True)}),
    Mutant("29-missing-permits-writes", "a node whose peer is marked as missing uses any copy", {
        "cluster.decide.safety_rules.may_go_alone": answers(lambda may, node, vm: may or node.missing)}),
    Mutant("30-outdate-without-disconnecting", "outdate without disconnecting first, its exit status believed", {
        "cluster.act.drbd.outdate": becomes(lambda runner, name: "failed" if runner.do("drbdadm", "outdate", name).status else "")}),
    Mutant("31-seven-for-a-consistent-copy", "a copy that is only Consistent is promoted by a death", {
        "cluster.decide.fence_peer.permission": answers(lambda code, *_: DrbdAnswer.STONITHED if code == DrbdAnswer.UNREACHABLE else code),
        "cluster.decide.safety_rules.by_death": becomes(lambda node, vm: node.dead and not vm.me.yields)}),
    Mutant("32-a-deaf-guest-is-never-stopped", "a stop waits for ever if the guest ignores the power button", {
        "cluster.commands.kc_vm_stop.shutdown_timeout": becomes(lambda call, vm: 1e9)}),
    Mutant("32-a-stop-looks-only-once", "a second instance gets its whole stop_timeout if the peer's report was late", {
        "cluster.commands.kc_vm_stop.LOOK_INTERVAL": lambda _: inf}),
    Mutant("32-an-old-stopping-stays", "the marker of a stop that raced its QEMU's end outlives the next promotion", {
        "cluster.commands.kc_promote.drop_old_stopping": becomes(lambda call, local, vm: None)}),
    Mutant("33-a-wake-up-is-lost", "the wake-up file is removed after the facts are read", {
        "cluster.commands.kc_failover.run_once": reads_first}),
    Mutant("34-home-before-the-resync-ended", "a guest goes where its copy is still being resynced", {
        "cluster.decide.safety_rules.belongs_here": HOME,
        "cluster.decide.safety_rules.may_give_up": becomes(lambda node, vm: vm.connected and node.alive and node.peer.fit)}),
    Mutant("35-shut-down-instead-of-moved", "a guest that must leave is shut down, though it could migrate", {
        "cluster.decide.plan.how_to_move": answers(lambda how, decision, *_: (
            Verb.STOP if how == Verb.LEAVE else how))}),
    Mutant("36-the-mark-of-a-killed-program-stays", "ahead stays if its writer is killed before the second check", {
        "cluster.decide.safety_rules.both_ahead": NO}),
    Mutant("37-the-last-good-copy-is-not-marked", "the last good copy is not marked when the peer's disk fails", {
        "cluster.decide.sync_marks.peer_lost_disk": NO}),
    Mutant("38-a-late-mark-stays", "the marker ahead comes after the copies have become the same, and stays", {
        "cluster.commands.kc_failover.drop_obsolete_ahead": hears(lambda call, place, vm, fresh=False: (call, place, vm, False))}),
    Mutant("39-a-reset-from-old-facts", "a node is reset though the copies have reconnected meanwhile", {
        "cluster.act.reset.reset": becomes(at_once)}),
    Mutant("40-arp-is-no-sign-of-life", "a peer that answers only ARP counts as dead", {
        "cluster.heartbeat.peer_identity.Identity.answering": answers(lambda *_: [])}),
    Mutant("41-reset-in-maintenance", "a node whose disk hangs resets itself in maintenance", {
        "cluster.decide.hung_disk._pair_refusal": hears(lambda node, peer: (node._replace(maintenance=False), peer))}),
    Mutant("42-reset-while-both-disks-hang", "a node resets itself though its peer's disk hangs too", {
        "cluster.decide.hung_disk._pair_refusal": answers(lambda why, node, _: "" if node.peer.hung else why)}),
    Mutant("43-a-slow-disk-hangs", "a disk that always has a request counts as hung, though it completes some", {
        "cluster.heartbeat.disk_watch._waited": hears(lambda before, progress, step: (before, "same", step))}),
    Mutant("44-a-reset-cuts-a-migration", "the reset does not wait for a guest that is migrating", {
        "cluster.decide.hung_disk.awaits_migration": NO}),
    Mutant("45-a-reset-for-a-second-copy", "a node resets itself though no guest waits", {
        "cluster.decide.hung_disk.reset_refusal": answers(lambda why, *_: "" if "no guest needs" in why else why)}),
    Mutant("46-a-hung-guest-migrates", "a guest whose disk hangs is sent to the peer", {
        "cluster.decide.safety_rules.may_give_up": hears(lambda node, vm: (node._replace(me=node.me._replace(hung=())), vm))}),
    Mutant("47-a-shared-slow-disk-hangs", "a guest's disk hangs while the disk below serves other guests", {
        "cluster.heartbeat.disk_watch.DiskWatch._culprits": becomes(lambda watch, minor, waiting: waiting.disks)}),
    Mutant("48-reset-without-the-peers-quorum", "a node resets itself though its peer does not reach the ping address", {
        "cluster.heartbeat.disk_watch.promise": hears(lambda links: (Links(),))}),
    Mutant("49-an-old-ping-shows-the-switch", "a ping from before the peer's report confirms that the switch works", {
        "cluster.heartbeat.switch_witness.SwitchWitness.confirms": becomes(lambda witness, deadtime: (
            witness.first <= witness.asked - deadtime < inf))}),
    Mutant("50-a-restarted-switch-works", "a node confirms that the switch works, though it has just lost pings itself", {
        "cluster.heartbeat.switch_witness.SwitchWitness.confirms": becomes(lambda witness, deadtime: (
            witness.asked <= witness.last))}),
    Mutant("51-a-restart-for-a-lost-lan", "a guest that cannot migrate is restarted before the LAN is gone", {
        "cluster.decide.migration.deadline.budget": answers(lambda time, node, _: time._replace(restart=node.lost_alone))}),
    Mutant("52-a-migration-begins-that-cannot-end", "a reboot ignores how long a migration takes", {
        "cluster.decide.migration.deadline.budget": answers(lambda time, *_: time._replace(seconds=1e9))}),
    Mutant("53-a-restart-for-a-brief-loss-of-the-lan", "a large guest is restarted as soon as its LAN is gone", {
        "cluster.decide.migration.deadline.budget": answers(lambda time, node, *_: time._replace(restart=node.me.lan == GONE))}),
    Mutant("54-a-failback-crawls", "a failback slows a guest down for as long as it takes", {
        "cluster.decide.migration.pace.give_up": hears(lambda pace, left, time, needed: (pace, left, time, True))}),
    Mutant("55-the-heartbeat-ends-before-the-failover", "a node shuts down before its peer has booted a stopped guest", {
        "cluster.decide.safety_rules.awaits_failover": NO, "cluster.decide.safety_rules.awaits_ahead": NO}),
    Mutant("56-a-shutdown-does-not-wait", "a shutdown ends at the first fault", {
        "cluster.decide.migration.deadline.may_pass": NO}),
    Mutant("57-a-shutdown-waits-for-an-old-fault", "a fault from before a shutdown delays it for 25 minutes", {
        "cluster.decide.migration.deadline.OLD_FAULT": lambda seconds: inf}),
    Mutant("58-one-attempt", "a migration that a passing fault broke is not repeated", {
        "cluster.decide.migration.sender.failures_after": answers(lambda *_: 3)}),
    Mutant("59-attempts-without-end", "a migration that always fails is repeated for ever", {
        "cluster.decide.migration.sender.failures_after": answers(lambda count, *_: min(2, count))}),
    Mutant("60-the-minute-runs-for-a-dead-switch", "time without a LAN counts while the peer has none either", {
        "cluster.decide.migration.lan_clock.LanClock.after": hears(lambda clock, node, now: (
            clock, node._replace(peer=node.peer._replace(lan=STEADY)), now))}),
    Mutant("61-a-moment-of-lan-resets-the-minute", "a LAN that works for a moment counts as repaired", {
        "cluster.decide.migration.lan_clock.LanClock.after": answers(lambda new, _, node, now: type(new)() if node.me.lan == NEW else new)}),
    Mutant("62-the-power-is-cut-without-a-reason", "a restart continues after its reason has passed", {
        "cluster.migration.restart.reason_holds": answers(lambda holds, move: True)}),
    Mutant("63-a-reset-is-no-deadline", "a migration begins that the reset will cut", {
        "cluster.observe.migration_queue.until_reset": becomes(lambda place, node: inf)}),
    Mutant("64-a-held-disk-is-given-up", "a guest leaves though another program has its disk open", {
        "cluster.decide.migration.deadline.how_to_leave": hears(lambda node, vm, tried, time, fits: (
            node, vm, tried._replace(held=False), time, fits))}),
    Mutant("65-arrived-memory-is-thrown-away", "the receiver does not wait until the sender's disk is closed", {
        "cluster.decide.migration.protocol.awaits_demotion": NO}),
    Mutant("66-a-paused-guest-is-resumed", "a migration resumes a guest that a person has paused", {
        "cluster.migration.send.Sender.note_pause": becomes(lambda sender: None)}),
    Mutant("67-gone-is-withdrawn-unheard", "the sender ends a migration while it cannot hear the receiver", {
        "cluster.decide.migration.protocol.settled": hears(lambda node, vm: (node, vm._replace(me=vm.me._replace(outgoing=""))))}),
    Mutant("68-the-minute-never-begins-anew", "time without a LAN adds up for ever", {
        "cluster.decide.migration.lan_clock.LanClock.after": answers(lambda new, old, node, now: (
            new if any(new) else type(new)(old.seconds(now))))}),
    Mutant("69-a-stopped-guest-fences", "the peer is fenced for a guest that an administrator has stopped", {
        "cluster.decide.safety_rules.waits_for_proof": hears(lambda node, vm: (node, vm._replace(stopped=False)))}),
    Mutant("70-any-frozen-disk-fences", "the peer is fenced though the proof permits nothing", {
        "cluster.decide.safety_rules.waits_for_proof": answers(lambda waits, node, vm: waits or vm.frozen)}),
    Mutant("71-fencing-from-old-facts", "kc-fence does not check again that it helps", {
        "cluster.arguments.is_typed": answers(lambda typed, call: typed or call.program == "kc-fence")}),
    Mutant("71-no-fencing-late-in-a-shutdown", "guests stay frozen if the peer dies while a shutdown stops them", {
        "cluster.commands.kc_fence_peer.request_fencing": becomes(lambda call, local: False)}),
    Mutant("72-a-reset-before-the-raid-recovers", "a node resets itself while Linux drops a RAID's member", {
        "cluster.decide.hung_disk.raid_may_recover": NO}),
    Mutant("73-reads-hide-hung-writes", "a completed read counts for the open writes", {
        "cluster.observe.disk_requests.WRITES": lambda fields: (0, *fields)}),
    Mutant("74-a-slow-disk-is-green", "a slow disk is not reported", {
        "cluster.heartbeat.slow_disks.SLOW": lambda seconds: inf}),
    Mutant("75-guests-return-to-a-hung-disk", "a reset for a disk counts like any first death", {
        "cluster.decide.failing.counted": hears(lambda flag, death: (flag, death._replace(disks="")))}),
    Mutant("76-guests-return-to-a-dying-node", "a failback ignores that the home node keeps failing", {
        "cluster.decide.migration.protocol.should_move": hears(lambda decision, node, vm: (
            decision, node._replace(peer=node.peer._replace(failing=False)), vm))}),
    Mutant("77-standby-beside-a-hung-disk", "a node in standby leaves the guests on a disk that hangs", {
        "cluster.decide.failing.suspends_standby": hears(lambda standby, fails, hangs: (standby, fails, False))}),
    Mutant("78-standby-beside-a-failing-node", "an old standby sends the guests back to a failing node", {
        "cluster.decide.failing.suspends_standby": hears(lambda standby, fails, hangs: (standby, Flag(), hangs))}),
    Mutant("79-only-the-first-qemu-is-asked", "a QEMU that hangs is noticed only for a node's first guest", {
        "cluster.housekeeping.running_guests.ask_qemu": lambda ask: lambda call, local, name: (
            name == local.run.names(Run.RUNNING)[0] and ask(call, local, name))}),
    Mutant("80-yield-to-a-fenced-peer", "a node yields a disk to a peer that it is switching off", {
        "cluster.decide.sync_marks.next_yields": hears(lambda *facts: (*facts[:-1], False))}),
    Mutant("80-a-fenced-peer-gets-answers", "a peer that returns during its fence command ends this node's win", {
        "cluster.heartbeat.liveness.Liveness.keeps_win": NO}),
    Mutant("80-a-stall-outlasts-the-fencing", "a fence command counts as ended, though it has stalled with its node", {
        "cluster.heartbeat.liveness.Liveness.note_fencing": becomes(
            lambda heart, now, until: setattr(heart, "fences", now < until))}),
    Mutant("80-an-old-proof-counts", "a peer that was switched on again during its fence command is proven off", {
        "cluster.heartbeat.liveness.Liveness.ignores": NO}),
    Mutant("80-a-fenced-peers-ahead-is-ignored", "a peer that has continued alone is not heard during its fence command", {
        "cluster.heartbeat.liveness.Liveness._has_new_ahead": NO}),
    Mutant("80-a-proof-hides-the-dead-lan", "a node without a LAN reports its peer as proven off for ever", {
        "cluster.decide.facts.NodeFacts.may_be_back": NO}),
    Mutant("81-a-flag-needs-no-confirmation", "kc-vm-stop and kc-vm-start end before the peer knows of them", {
        "cluster.act.flags.is_confirmed": answers(lambda *_: True)}),
    Mutant("82-a-move-to-a-dead-network", "a standby sends a guest to where its bridge has no cable", {
        "cluster.decide.safety_rules.stays_for_network": NO}),
    Mutant("83-a-refused-start-stays-refused", "systemd's start limit keeps a guest down that is not marked as failed", {
        "cluster.housekeeping.periodic.START_OVERDUE": lambda _: inf}),
    Mutant("84-two-interruptions-are-one", "a loose plug is also reported as a lost LAN", {
        "monitoring.notify.due_messages.CALM": lambda _: 0}),
    Mutant("85-ahead-stays-on-a-failed-disk", "a failed copy stays ahead while its guest writes to the peer's", {
        "cluster.decide.sync_marks.is_replaced": answers(lambda right, drbd: right and drbd.disk == "Inconsistent")}),
    Mutant("90-a-full-node-keeps-the-disk", "a start waits for space in /run, though the home node is back", {
        "cluster.commands.kc_vm_start.keeps_trying": answers(lambda *_: True)}),
    Mutant("90-a-full-home-keeps-the-disk", "a start at home waits for space in /run beside a healthy peer", {
        "cluster.commands.kc_vm_start.keeps_trying": answers(
            lambda right, local, vm: right or vm.node == local.config.me.name)}),
    Mutant("90-a-guest-is-left-to-its-full-home", "a peer whose /run is full counts as able to start its guests", {
        "cluster.observe.state_files._unable": hears(lambda local, whose, is_lost=False: (local, whose, False))}),
    Mutant("91-a-stuck-migration-holds-the-link", "healthy guests wait behind one whose disk hangs", {
        "cluster.migration.scheduling.is_stuck": NO}),
    Mutant("92-a-discarded-guest-is-given-up", "the sender ends a guest that the receiver has discarded", {
        "cluster.decide.migration.sender.take_back_reason": answers(lambda *_: None)}),
    Mutant("86-a-dead-peers-report-counts", "kc-migrate exits with 0, though the peer has died with the guest", {
        "cluster.commands.kc_migrate.runs_on_peer": becomes(lambda migration: migration.facts.last_report.running)}),
    Mutant("87-a-hung-disk-blames-the-guest", "a reboot shuts a guest down because its disk has hung for a while", {
        "cluster.decide.migration.sender.DISK_WAIT": lambda _: TIMED_OUT}),
    Mutant("93-a-shutdown-restarts-no-heartbeat", "guests are shut down because kc-heartbeat has died once", {
        "cluster.migration.leaving.restart_heartbeat": becomes(lambda call: None)}),
    Mutant("94-a-passing-fault-blames-the-guest", "a failback is never repeated if the peer noticed a fault first", {
        "cluster.decide.migration.sender.passing_fault": answers(lambda *_: None)}),
    Mutant("95-the-receiver-awaits-no-report", "an arrived guest is discarded while `gone` is on its way", {
        "cluster.decide.migration.protocol.report_may_be_late": NO}),
    Mutant("96-gone-ends-with-the-connection", "a pulled storage cable withdraws `gone` before it is heard", {
        "cluster.decide.migration.protocol.may_await_report": answers(lambda right, node, vm: right and vm.connected)}),
    Mutant("97-ahead-without-a-sync", "a power loss takes `ahead` from the newest copy", {
        "base.state_names.Var.AHEAD": lambda right: VarFolder(right).by(right.writers)}),
    Mutant("98-a-visible-mark-counts-as-synced", "a handler relies on the `ahead` of one that was killed", {
        "cluster.act.markers.set_ahead": becomes(
            lambda call, local, name: call.write(local.state, Var.AHEAD / name, ""))}),
    Mutant("99-uefi-variables-stay-in-the-cache", "a power loss takes the last 35 seconds of UEFI variables", {
        "hypervisor.writeback.shorten": becomes(lambda runner: None)}),
    Mutant("05-a-start-on-an-incomplete-copy", "a guest starts on any connected copy", {
        "cluster.decide.promote.verdict": hears(lambda node, vm: (node, as_if_good(vm))),
        "cluster.decide.plan.awaits_guest": hears(lambda decision, node, vm: (decision, node, as_if_good(vm))),
        "cluster.commands.kc_vm_start.disk_refusal": answers(lambda *_: "")}),
    Mutant("05-a-restart-on-a-failed-disk", "systemd restarts a crashed QEMU on any disk", {
        "cluster.commands.kc_vm_start.disk_refusal": answers(lambda *_: "")}),
    Mutant("85-a-missing-disk-has-failed", "a resource connects without a disk that has not appeared yet", {
        "cluster.act.missing_disk.awaits_disk": becomes(lambda call, name: False)}),
    Mutant("85-a-guest-waits-for-its-home-disk", "a guest never starts beside a disk that is missing for good", {
        "cluster.act.missing_disk.PATIENCE": lambda _: inf}),
    Mutant("88-attach-under-a-guest", "a repaired disk is attached under a guest with several volumes", {
        "cluster.decide.safety_rules.attach_refusal": answers(lambda *_: "")}),
    Mutant("88-a-rebooted-peer-unfreezes-half-a-copy", "a frozen guest on a partly good copy connects to any peer", {
        "cluster.decide.safety_rules.must_stay_frozen": NO}),
    Mutant("30-a-booted-node-connects-at-once", "DRBD confirms a frozen peer's writes without the marker", {
        "cluster.decide.safety_rules.may_thaw_peer": NO}),
    Mutant("31-a-start-in-a-split-brain", "a guest boots on the copy that was given up", {
        "cluster.decide.safety_rules.awaits_choice": NO}),
    Mutant("31-a-split-brain-is-forgotten", "only DRBD records a split brain", {
        "cluster.decide.safety_rules.knows_split_brain": NO}),
    Mutant("32-a-start-beside-an-unread-copy", "after a boot, any promise to yield starts a guest", {
        "cluster.decide.unmet.may_lack_writes": NO}),
    Mutant("32-own-writes-are-not-read", "after a boot, the identifiers do not show the newer copy", {
        "cluster.decide.identifiers.standing": answers(lambda found, *_: min(found, Standing.WAS_PRIMARY))}),
    Mutant("32-a-mirror-has-every-flush", "after a power cut, a guest boots on the copy that was secondary", {
        "cluster.decide.identifiers.standing": hears(
            lambda volumes, *_: ([volume._replace(was_primary=False) for volume in volumes],))}),
    Mutant("32-only-the-marker-tells", "a node that could not set `ahead` reports nothing", {
        "cluster.decide.unmet.has_written_alone": NO}),
    Mutant("99-a-stop-awaits-no-flush", "a disk is demoted while the peer's cache has its last writes", {
        "cluster.commands.kc_vm_stop.flush_mirror": becomes(lambda call, name: None)}),
    Mutant("10-a-refused-resync-hides-writes", "a copy that has refused a resync gives way to a false marker", {
        "cluster.decide.identifiers.never_wrote_alone": hears(
            lambda volumes: ([volume._replace(outdated=False) for volume in volumes],))}),
    Mutant("89-a-takeover-stays-connectable", "a takeover leaves DRBD waiting for the old instance", {
        "cluster.act.disk_role.keep_old_instance_out": becomes(lambda call, local, vm: False)}),
    Mutant("89-a-boot-forgets-the-takeover", "a survivor connects after its boot, whatever the peer reports", {
        "cluster.decide.safety_rules.may_have_old_instance": answers(
            lambda right, node, vm: right and vm.me.drbd is not None)}),
    Mutant("99-the-receiver-is-a-crashed-primary", "after a power cut in a migration, either copy may win", {
        "cluster.act.arrival.give_way": becomes(lambda call, name: None)}),
    Mutant("99-arriving-without-a-sync", "a power loss takes `arriving` from a migration's receiver", {
        "base.state_names.Var.ARRIVING": lambda right: VarFolder(right).by(right.writers)}),
    Mutant("99-arriving-outlasts-the-handover", "the copy of a guest that has moved still gives way", {
        "cluster.act.arrival.finish": becomes(lambda call, name, disks: call.remove(call.run, Run.UNFLUSHED / name))}),
    Mutant("99-the-sender-awaits-no-flush", "the sender demotes its disk while the receiver's may lack its writes", {
        "cluster.decide.migration.protocol.awaits_flush": NO}),
]

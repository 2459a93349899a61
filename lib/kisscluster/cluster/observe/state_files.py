"""Read the state files into facts. Every command decides from these."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.config import Config, Resource, Vm, digest
from kisscluster.base.finding import LATE, Finding, finding
from kisscluster.base.state import RunState, VarState
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.state_types import FlagName, RunFile, VarFile, Whose
from kisscluster.cluster.decide import failing, peer_report
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import (
    CONFIGURE,
    LOST,
    STEADY,
    TAKEOVER,
    UNABLE,
    Copy,
    Links,
    NodeFacts,
    Side,
    VmFacts,
    is_stranded,
    version_key,
)
from kisscluster.cluster.decide.operator_flags import NOT_BEGUN, WRITES, Flag
from kisscluster.cluster.observe import kernel

FAILOVER_OVERDUE, NOTIFY_OVERDUE = 45, 300  # seconds; kc-notify runs less often, and waits for its hooks
TICK_PROGRAMS, TICK_OVERDUE = ("kc-quorum", "kc-housekeeping"), 90  # seconds; one run may hang until it is killed
UNKNOWN = "kc-restore"  # shown if the flag `unfinished` has lost its command
DEADLINE_AGE = 60.0  # seconds after which a deadline that is not renewed counts only during a shutdown


class LocalNode(NamedTuple):
    """This node's /run/kisscluster, /var/lib/kisscluster and configuration."""

    run: RunState
    state: VarState
    config: Config


def stale(local: LocalNode) -> str:
    """Why the heartbeat's files cannot be trusted now. Empty if they can."""
    line = local.run.read(Run.ALIVE)
    if line is None:
        return "kc-heartbeat is not running"
    try:
        silent = clock.boottime() - float(line)
    except ValueError:
        return f"{local.run.path(Run.ALIVE)} holds no time"
    if not -1 < silent < local.config.deadtime / 2:
        return kernel.why_unwritable(local.run.root).text or f"kc-heartbeat has been silent for {silent:.1f} s"
    return ""


def failover_stalled(run: RunState, now: float) -> Finding:
    """The tick is missing, because kc-failover fails, or its units are stopped or masked."""
    reason = _overdue(run, now, "kc-failover", FAILOVER_OVERDUE)
    return finding("idle:stalled", reason=reason) if reason else Finding()


def tick_stalled(run: RunState, now: float) -> Finding:
    """kc-failover runs, but another program of the tick is masked, fails or hangs."""
    for program in TICK_PROGRAMS:
        if (reason := _overdue(run, now, program, TICK_OVERDUE)) and not failover_stalled(run, now):
            return finding("tick:stalled", program=program, reason=reason)
    return Finding()


def notify_stalled(run: RunState, now: float) -> Finding:
    reason = _overdue(run, now, "kc-notify", NOTIFY_OVERDUE)
    return finding("notify:stalled", reason=reason) if reason else Finding()


def _overdue(run: RunState, now: float, command: str, limit: int) -> str:
    try:
        last_run = float(run.read(Run.LAST_RUN / command) or now)
    except ValueError:
        return f"may not be running ({run.path(Run.LAST_RUN / command)} holds no time)"
    is_overdue = now - last_run > limit and not run.has(Run.LEAVING)  # systemd stops the timers in a shutdown
    return f"has not run to its end for {limit} s" if is_overdue else ""


def changed_at(state: VarState, name: VarFile) -> str:
    """When a state file last changed, formatted for display. Empty if it does not exist."""
    age = state.age(name)
    return "" if age is None else clock.format_time(clock.wall() - age)


def read_flag(local: LocalNode, name: FlagName) -> Flag:
    """The newest value of a flag on either node. One that was set here survives reboots."""
    return max(read_own_flag(local, name), Flag.parse(local.run.read(Run.LOCAL.peer / name)))


def read_own_flag(local: LocalNode, name: FlagName) -> Flag:
    """A flag that concerns only this node."""
    return max(Flag.parse(local.run.read(Run.LOCAL / name)), Flag.parse(local.state.read(Var.WORDS / name)))


def failure_flags(local: LocalNode) -> tuple[FlagName, FlagName]:
    """The names of the flags with this node's failures, and with the peer's."""
    return failing.FLAGS[local.config.second], failing.FLAGS[not local.config.second]


def read_links(local: LocalNode) -> Links | None:
    return Links.parse(local.run.read(Run.LINKS) or "")


def node_facts(local: LocalNode) -> NodeFacts:
    run, config = local.run, local.config
    why = stale(local)
    links = read_links(local)
    if links is None:
        why = why or f"{run.path(Run.LINKS)} is missing or not readable as facts"
        links = Links(False, False, False, False, lan=LOST)
    hung, peer_hung = tuple(run.names(Run.HUNG)), tuple(run.names(Run.SENT_HUNG.peer))
    fails, peer_fails = (read_flag(local, name) for name in failure_flags(local))
    standby, peer_standby = read_own_flag(local, Flags.STANDBY), Flag.parse(run.read(Run.LOCAL.peer / Flags.STANDBY))
    peer_lan = run.read(Run.LAN.peer) or ""
    peer_is_needed = failing.suspends_standby(peer_standby, fails, bool(hung) or is_stranded(links.lan, peer_lan))
    return NodeFacts(
        stale=why,
        links=links,
        me=Side(
            lan=links.lan,
            standby=standby.yes,
            leaving=run.has(Run.LEAVING),
            config=digest(config),
            unable=_unable(local, Whose.MINE) or bool(hung),
            hung=hung,
            failing=fails.yes,
            needed=failing.suspends_standby(standby, peer_fails, bool(peer_hung) or is_stranded(peer_lan, links.lan)),
        ),
        peer=Side(
            lan=peer_lan,
            standby=peer_standby.yes,
            leaving=run.has(Run.LEAVING.peer),
            config=run.read(Run.CONFIG.peer) or "",
            unable=_unable(local, Whose.PEERS, peer_lan == LOST) or bool(peer_hung),
            hung=peer_hung,
            failing=peer_fails.yes,
            # The peer must confirm that it has suspended its standby
            needed=peer_is_needed and run.read(Run.FIT.peer) == "yes",
        ),
        maintenance=read_flag(local, Flags.MAINTENANCE).yes,
        on_battery=run.has(Run.POWER_DEADLINE),
        fence=bool(config.peer.fence),
        me_fence=bool(config.me.fence),
        proven=is_proven(local) and links.answered,
        unreachable=links.silence > 0 and run.read(Run.UNREACHABLE) == str(links.silence),
        failback=config.failback if peer_steady_for(local) >= config.failback_after else "",
        live_failback=config.failback == "migrate",
        peer_version=run.read(Run.VERSION.peer) or "",
        missing=config.missing == config.peer.name and not has_met(local, links),
        lost_alone=links.lan == LOST and run.has(Run.SWITCH.peer),
    )


def hung_disks(run: RunState, whose: Whose) -> str:
    """The names of the disks that hang."""
    folder = Run.SENT_HUNG.peer if whose else Run.HUNG
    lines = [run.read(folder / name) or "" for name in run.names(folder)]
    return ", ".join(sorted({disk for line in lines for disk in line.split(", ") if disk}))


def has_met(local: LocalNode, links: Links) -> bool:
    """This node has heard the peer, now or ever. A heartbeat with another secret also shows that the peer exists."""
    now = links.storage or links.production or not links.secret
    return now or local.run.has(Run.PEER_BOOT) or local.state.has(Var.MET)


def older_peer(local: LocalNode, than: str) -> str:
    """The peer's version if it is older than that one, or "". A peer that is off counts with its last version."""
    version = local.run.read(Run.VERSION.peer) or local.state.read(Var.MET) or than
    return version if version_key(version) < version_key(than) else ""


def _unable(local: LocalNode, whose: Whose, is_lost: bool = False) -> bool:
    """The node has been unable to start any guest for at least `deadtime`.

    The topic `run` also warns of a /run that is only nearly full. One that is full makes the node report a lost LAN.
    """
    ages = [local.run.age(Run.WRONG.at(whose) / name) for name in ((*UNABLE, "run") if is_lost else UNABLE)]
    return any(age is not None and age >= local.config.deadtime for age in ages)


def peer_steady_for(local: LocalNode) -> float:
    """Seconds since the peer's LAN became steady, or its links, standby or problems last changed. -1 if not steady."""
    run = local.run
    steady = _since(local, Run.LAN.peer, STEADY)
    others = [run.age(name) for name in (Run.LOCAL.peer / Flags.STANDBY, Run.WRONG.peer, Run.SENT_HUNG.peer)]
    return min(run.age(Run.LINKS) or -1.0, steady, *(age for age in others if age is not None))


def _since(local: LocalNode, name: RunFile, value: str) -> float:
    """Seconds for which a state file has had this value, or -1."""
    age = local.run.age(name)
    return age if age is not None and local.run.read(name) == value else -1.0


def peer_start(local: LocalNode) -> str:
    """The ID of the last heard run of the peer's kc-heartbeat. A fencing proof is valid for that run only."""
    return local.run.read(Run.PEER_BOOT) or "never-heard"


def is_proven(local: LocalNode) -> bool:
    return local.run.read(Run.PROVEN) == peer_start(local)


def _copy(run: RunState, whose: Whose, name: str, ahead: bool, takeover: bool) -> Copy:
    """One node's facts about a guest."""
    words, _, missed = (run.read(Run.MISSED.at(whose) / name) or "").partition(": ")
    tried, _, missed_cause = words.partition(" ")
    return Copy(
        drbd=Drbd.parse(run.read(Run.DRBD.at(whose) / name)),
        even=run.has(Run.EVEN.at(whose) / name),
        yields=run.has(Run.YIELDS.at(whose) / name),
        claim=run.has(Run.CLAIM.at(whose) / name),
        ahead=ahead,
        takeover=takeover,
        missing=run.read(Run.MISSING_DISK.at(whose) / name) or "",
        unmet=run.read(Run.UNMET.at(whose) / name) or "",
        partly_good=run.has(Run.PARTLY_GOOD.at(whose) / name),
        running=run.has(Run.RUNNING.at(whose) / name),
        failed=run.has(Run.FAILED.at(whose) / name),
        off=run.has(Run.OFF.at(whose) / name),
        outgoing=run.read(Run.OUTGOING.at(whose) / name) or "",
        incoming=run.read(Run.INCOMING.at(whose) / name) or "",
        unflushed=run.has(Run.UNFLUSHED.at(whose) / name),
        tried=tried,
        missed=missed,
        missed_cause=missed_cause,
        moved_away=run.has(Run.MOVED_AWAY.at(whose) / name),
        unready=run.has(Run.UNREADY.at(whose) / name),
        offline=run.has(Run.OFFLINE.at(whose) / name),
        stays=run.has(Run.UNMOVABLE.at(whose) / name),
        snapshot=run.has(Run.SENT_SNAPSHOT.peer / name if whose else Run.SNAPSHOT / name),
    )


def vm_facts(
    local: LocalNode, name: str, home: str, disks: dict[str, Drbd] | None = None, node: NodeFacts | None = None
) -> VmFacts:
    """The current facts about a guest. `disks` and `node` are recent results of kernel.read() and node_facts().

    "New facts only": the state of our disk comes from the kernel. The peer's facts count only once kc-heartbeat has
    seen the same state, because until then they may be older than the last change here.
    """
    run, state = local.run, local.state
    node = node or node_facts(local)
    mine = (kernel.read() if disks is None else disks).get(name)
    me = _copy(run, Whose.MINE, name, state.has(Var.AHEAD / name), state.has(Var.TAKEOVER / name))
    peer_drbd = run.read(Run.DRBD.peer / name)
    peer_ahead = run.read(Run.PEER_AHEAD / name)
    peer = _copy(run, Whose.PEERS, name, peer_ahead is not None, peer_ahead == TAKEOVER)
    if run.read(Run.DRBD.peer / name) != peer_drbd:
        peer = peer._replace(drbd=None)  # kc-heartbeat writes this file after the markers, and removes it first
    is_reported = str(me.drbd) == str(mine)  # by kc-heartbeat
    if not is_reported:
        peer = peer._replace(drbd=None, even=False, yields=False, claim=False, ahead=False, takeover=False)
    if peer.unready and node.me.leaving:  # the guest must end here, so a rehearsal that only timed out is worth a try
        peer = peer._replace(unready=Finding.parse(run.read(Run.UNREADY.peer / name)).remedy != LATE)
    begun = read_flag(local, Flags.UNFINISHED / name)
    by, _, command = begun.text.partition(" ")
    typed = command.removesuffix(NOT_BEGUN).partition(WRITES)[0]
    unfinished = CONFIGURE if command.startswith(CONFIGURE) else typed or UNKNOWN
    facts = VmFacts(
        name,
        home == local.config.me.name,
        me._replace(drbd=mine),
        peer,
        stopped=read_flag(local, Flags.STOPPED / name).yes,
        unfinished=unfinished if begun.yes else "",
        untouched=begun.yes and command.endswith(NOT_BEGUN),
        begun_there=begun.yes and by == local.config.peer.name,
        rewriting=begun.yes and run.locked(Lock.REWRITE.of(name)),
        pending=run.has(Run.PENDING / name),
        split=state.has(Var.SPLIT_BRAIN / name),
        # A user who cannot check the locks leaves a frozen disk to the handler
        handler=run.locked(Lock.HANDLER.of(name)) is not False or run.locked(Lock.HANDLER_ASKED.of(name)) is not False,
        drbd_age=(run.age(Run.DRBD / name) or 0.0) if is_reported else 0.0,
        last_report=peer,
    )
    return facts._replace(peer=peer_report.still_valid(node, facts))


def facts_of(local: LocalNode, vm: Resource) -> tuple[NodeFacts, VmFacts]:
    """Read the facts again. Never base a permission on facts from an earlier read."""
    node = node_facts(local)
    return node, vm_facts(local, vm.name, vm.node, node=node)


def facts_of_all(local: LocalNode, vms: Iterable[Vm]) -> Iterator[tuple[Vm, NodeFacts, VmFacts]]:
    """Read the facts of many guests with one read of /proc/drbd. Use this only to find guests that need work."""
    node, disks = node_facts(local), kernel.read()
    return ((vm, node, vm_facts(local, vm.name, vm.node, disks, node)) for vm in vms)

"""The part of the node that is reset: start the drill's guest, empty the node, disconnect the real disks, reset."""

import os

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.finding import Finding
from kisscluster.base.node_names import quoted
from kisscluster.base.state import State, system_path
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.state_types import Whose
from kisscluster.base.systemd import unit
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.act.reset import reset
from kisscluster.cluster.decide.facts import DRILL_GUEST
from kisscluster.cluster.decide.safety_rules import leaves_behind
from kisscluster.cluster.migration.leaving import disconnect_disks
from kisscluster.cluster.observe import kernel, software_raid, state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all, read_own_flag
from kisscluster.drill import guest, network, rules
from kisscluster.drill.api import ARMED, ASKS, EMPTYING, JOINED, READY, RESETS
from kisscluster.drill.session import BY_DRILL, Session, failed
from kisscluster.power.api import read_report

SYNC_TIME, PING_TIME, RESET_TIME = 300.0, 2.0, 10.0  # seconds
JOBS = {Lock.PROVING: "a boot test", Lock.COMPARE: "a comparison", Lock.CONFIGURE: "kc-configure"}
GUEST_LOCKS = (Lock.BACKUP, Lock.RESTORE, Lock.REWRITE)
XFS_TIME = 120.0  # seconds; XFS empties its log within three periods of 30 seconds


def is_boot_in_log() -> bool:
    """On XFS, sync writes only the log. After a reset, GRUB could find an empty grub.cfg or initrd."""
    mounts = [line.split() for line in kernel.text_of(system_path("/proc/mounts")).splitlines()]
    kinds = {fields[1]: fields[2] for fields in mounts if len(fields) > 2}
    ages = [State(system_path("/boot")).age(name) for name in ("", "grub")]
    return kinds.get("/boot", kinds.get("/")) == "xfs" and any(age is not None and age < XFS_TIME for age in ages)


def situation(local: LocalNode, ident: str = "") -> rules.Situation:
    """`ident` names the running drill, which holds the locks of JOBS itself."""
    run, vms = local.run, guest.real_guests(local)
    names = {DRILL_GUEST, *(vm.name for vm in vms)}
    used = [name for name, disk in kernel.read().items() if "Primary" in (disk.role, disk.peer_role)]
    jobs = [job for lock, job in JOBS.items() if not ident and run.locked(lock)]
    jobs += [f"a job for {vm.name}" for vm in vms if any(run.locked(lock.of(vm.name)) for lock in GUEST_LOCKS)]
    drills = {(run.read(Run.DRILL.at(whose)) or ident).partition(" ")[0] for whose in Whose}
    has_leftover = not ident and local.state.has(Var.DRILL)
    return rules.Situation(
        state_files.node_facts(local),
        [facts for _, _, facts in facts_of_all(local, vms)],
        power_on=bool(local.config.me.power_on),
        foreign=tuple(name for name in used if name not in names),
        jobs=tuple(jobs),
        battery=any(read_report(run, whose).cut for whose in Whose),
        other_drill=drills != {ident} or has_leftover,
        boot_in_log=is_boot_in_log(),
        raid=software_raid.find_fault().text,
        peer_raid=Finding.parse(run.read(Run.WRONG.peer / "raid")).text,
    )


def check(drill: Session, empty: bool = False, detached: bool = False, patience: float = 0.0) -> None:
    """Raises Failure unless it is safe to continue. The peer's reports may need `patience` seconds to catch up."""

    def refusal() -> Failure | None:
        return rules.refusal(situation(drill.local, drill.ident), empty, detached)

    if not drill.reached(lambda: not refusal(), patience) and (failure := refusal()):
        raise failure


def empty_node(drill: Session) -> None:
    """kc-standby would restart a guest that it cannot migrate live, so kc-migrate comes first.

    Its marker local/kept prevents a failback while other guests still migrate. The reset removes the marker.
    """
    call, local = drill.call, drill.local
    for name in sorted(set(local.run.names(Run.RUNNING)) - {DRILL_GUEST}):
        drill.check_peer()
        drill.log(f"{name} migrates to the peer")
        done = call.runner.do("kc-migrate", name, timeout=rules.MIGRATION_TIME)
        if done.status:
            raise Failure(Exit.UNSAFE, f"no drill now: {name} did not migrate: {quoted(done.message)}")
    check(drill, empty=True, patience=rules.STEP_TIME)
    if not read_own_flag(local, Flags.STANDBY).yes:
        set_flag(call, local, Flags.STANDBY, True, BY_DRILL)


def mirror_disk(drill: Session, boot_time: float) -> None:
    call, local = drill.call, drill.local

    def is_connected() -> bool:
        return (disk := kernel.read().get(DRILL_GUEST)) is not None and disk.connection == "Connected"

    drill.publish(ASKS, f"{boot_time:.0f}")
    guest.make_disk(call, local)
    drill.need(lambda: drill.heard()[0] == JOINED, "kc-drill.service did not start on the peer")
    drill.need(is_connected, f"DRBD does not connect on TCP port {guest.PORT}", rules.STEP_TIME)
    guest.must(call, "drbdadm", "new-current-uuid", "--clear-bitmap", f"{DRILL_GUEST}/0")
    drill.need(lambda: drill.heard()[0] == READY, "the peer did not prepare the drill's guest")
    if not guest.is_mirrored():  # docs/dev/drbd.md, "Meta-data"
        guest.must(call, "drbdadm", "disconnect", DRILL_GUEST)
        guest.must(call, "drbdadm", "connect", DRILL_GUEST)
        drill.need(guest.is_mirrored, "the drill's disk is not mirrored", rules.STEP_TIME)


def start_guest(drill: Session) -> None:
    call, local = drill.call, drill.local
    guest.define(call, local, local.config.me.name)
    since = clock.wall()
    done = call.runner.do("systemctl", "start", unit("vm", DRILL_GUEST))
    # wait even after an error: its cause may be that the peer is calling the drill off
    if not drill.reached(lambda: guest.counters(local)[0] > 1):
        error = guest.start_error(call, since)
        if not error and done.status:
            error = f": {quoted(done.message)}"
        raise failed(rules.QEMU, f"the guest did not run on this node before the reset{error}")


def test_network(drill: Session) -> bool:
    """Raises Failure if a bridge does not reach the peer. True if the ping address answers the guest."""
    with network.Probe(drill.local) as probe:
        wanted = set(filter(network.has_uplink, probe.cards))

        def answered(target: str) -> set[str]:
            probe.poll()
            return probe.answers[target]

        seconds = rules.STEP_TIME + network.spanning_tree(drill.local).seconds
        if not drill.reached(lambda: wanted <= answered(network.PEER), seconds):
            silent = ", ".join(sorted(wanted - probe.answers[network.PEER]))
            raise failed(rules.NETWORK, f"the guest on this node did not reach the peer through {silent}")
        return drill.reached(lambda: answered(network.PING), PING_TIME + probe.round_time)


def disconnect(drill: Session) -> None:
    """Leave the real guests' disks as at a shutdown, so that they never wait for the failover.

    The announcement is withdrawn afterwards, so that the peer sees a death.
    """
    local = drill.local

    def is_done() -> bool:
        disconnect_disks(drill.call, local, known_vms(local)[0])
        return not any(leaves_behind(node, facts) for _, node, facts in facts_of_all(local, guest.real_guests(local)))

    local.run.write(Run.LEAVING, BY_DRILL)
    try:
        drill.reached(is_done, rules.STEP_TIME)
    finally:
        withdraw(local)


def withdraw(local: LocalNode) -> None:
    if local.run.read(Run.LEAVING) == BY_DRILL:
        local.run.remove(Run.LEAVING)


def sync(drill: Session) -> None:
    if drill.call.runner.do("sync", timeout=SYNC_TIME).status:
        raise Failure(Exit.UNSAFE, "no drill now: the file systems could not be synced")


def lead(drill: Session, boot_time: float) -> None:
    """Ends with the reset, or raises Failure."""
    call = drill.call

    def is_safe() -> bool:
        drill.check_peer()
        check(drill, empty=True, detached=True)
        return True

    with drill.undisturbed():
        check(drill)
        mirror_disk(drill, boot_time)
        drill.publish(EMPTYING)
        start_guest(drill)
        pinged = test_network(drill)  # first, so that no real guest migrates to a bridge that does not work
        check(drill, patience=rules.STEP_TIME)
        empty_node(drill)
        sync(drill)  # the slow part, while the disks are still mirrored
        check(drill, empty=True, patience=rules.STEP_TIME)
        with call.locked(Lock.FAILOVER):  # kc-failover would reconnect the disks
            disconnect(drill)
            check(drill, empty=True, detached=True, patience=rules.STEP_TIME)
            drill.publish(RESETS, network.PING if pinged else "")
            drill.need(lambda: drill.heard()[0] == ARMED, "the peer is not ready for the reset", rules.STEP_TIME)
            drill.log("resetting this node")
            sync(drill)
            reset(call.runner, is_safe)
            clock.sleep(RESET_TIME)
    raise Failure(Exit.UNAVAILABLE, "no drill is possible: this node could not reset itself")


def new_ident() -> str:
    return os.urandom(4).hex()

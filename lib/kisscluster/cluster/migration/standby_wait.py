"""kc-standby --wait: wait until this node is empty, and show why guests stay."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.durations import about
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags, Run
from kisscluster.base.systemd import unit
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.standby import StandbyFlags, lasting_obstacle
from kisscluster.cluster.migration.scheduling import NO_MEMORY, held_guests, running_here, time_to_wait
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.migration_queue import migrants
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all, failure_flags, read_flag, read_own_flag


def wait_until_empty(call: Call, local: LocalNode, shown: dict[str, str]) -> None:
    """`shown`: the guests that stay, with the reasons that the forecast has printed."""
    begun, looked = clock.wall(), clock.monotonic()
    vms = known_vms(local)[0]
    end = looked + time_to_wait(call, local, vms)
    while here := {name for kind in (Run.RUNNING, Run.OUTGOING, Run.INCOMING) for name in local.run.names(kind)}:
        if clock.monotonic() > end:
            raise _still_here(local, here, shown)
        if clock.monotonic() > looked + local.config.deadtime:  # by then, what was typed on the peer has arrived
            held, lasting = _obstacles(local)
            if here <= lasting:
                raise _still_here(local, here, held)
            for name, why in sorted(held.items() - shown.items()):
                call.log(f"{name} stays here for now: {local.config.names.put(why)}")
            shown, looked = held, clock.monotonic()
        if call.progress_line:
            call.progress(_remaining(local, vms, here, shown))
        clock.sleep(POLL_INTERVAL)
    call.relay_warnings(begun, unit("vm", "*"), unit("migrate", "*"))


def _remaining(local: LocalNode, vms: list[Vm], here: set[str], held: dict[str, str]) -> str:
    """The time is known only if every guest can migrate. The names come last, because the line may be cut."""
    text = f"waiting for {len(here)} {'guest' if len(here) == 1 else 'guests'} to leave"
    obstacles = (Run.UNMOVABLE, Run.QUEUES, Run.HALTED, Run.STOPPING, Run.INCOMING)
    if here.isdisjoint(held) and all(here.isdisjoint(local.run.names(kind)) for kind in obstacles):
        guests = migrants(local, [vm for vm in vms if vm.name in here])
        text += f", about {about(sum(guest.seconds for guest in guests))} left"
    return f"{text}: {', '.join(sorted(here))}"


def _obstacles(local: LocalNode) -> tuple[dict[str, str], set[str]]:
    """Why each guest stays, and the guests for which only a person can change that."""
    vms = known_vms(local)[0]
    flags = StandbyFlags(
        mine=read_own_flag(local, Flags.STANDBY),
        peers=Flag.parse(local.run.read(Run.LOCAL.peer / Flags.STANDBY)),
        peer_fails=read_flag(local, failure_flags(local)[1]),
    )
    held, lasting = held_guests(local, vms), set()
    for vm, node, facts in facts_of_all(local, running_here(local, vms)):
        if why := lasting_obstacle(node, facts, flags):
            held[vm.name] = why
        lacks_memory = held.get(vm.name) == NO_MEMORY and not facts.down
        if why or lacks_memory:
            lasting.add(vm.name)
    return held, lasting


def _still_here(local: LocalNode, here: set[str], held: dict[str, str]) -> Failure:
    by_reason: dict[str, list[str]] = {}
    for name in sorted(here):
        by_reason.setdefault(local.config.names.put(held.get(name, "")), []).append(name)
    groups = [", ".join(names) + (f" ({why})" if why else "") for why, names in by_reason.items()]
    return Failure(Exit.TIMEOUT, f"still here: {'; '.join(groups)}; see kc-status")

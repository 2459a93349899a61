"""kc-standby and kc-maintenance: set, clear or show a flag."""

import argparse

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags, Run
from kisscluster.base.state_types import FlagName
from kisscluster.cluster.act.failure_record import forget_failures
from kisscluster.cluster.act.flags import await_peer, is_confirmed, retry_migrations, set_flag
from kisscluster.cluster.act.snapshot_warning import snapshot_refusal
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.migration.scheduling import DEFAULT_TIMEOUT, forecast
from kisscluster.cluster.migration.standby_wait import wait_until_empty
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, read_flag, read_own_flag


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("state", choices=("on", "off", "status"), help="switch this mode on or off, or show it")
    parser.add_argument("-w", "--wait", action="store_true", help="wait until the change has taken effect")


def wait_for_confirmation(call: Call, local: LocalNode, on: bool) -> None:
    call.progress(f"waiting for {local.config.peer.name} to confirm the change")
    end = clock.monotonic() + call.timeout
    while not is_confirmed(local, Flags.MAINTENANCE, on):
        if clock.monotonic() > end:
            raise Failure(Exit.TIMEOUT, state_files.stale(local) or "the peer has not confirmed it")
        clock.sleep(POLL_INTERVAL)


def snapshots_at_risk(local: LocalNode, name: FlagName, on: bool) -> list[str]:
    """A reboot usually follows a standby, so a stopped guest counts. `off` moves guests if it has held up a standby."""
    node, run = state_files.node_facts(local), local.run
    if on:
        return sorted(run.names(Run.SNAPSHOT)) if name == Flags.STANDBY else []
    leaving: set[str] = set()
    if name == Flags.MAINTENANCE and node.me.standby:
        leaving |= set(run.names(Run.SNAPSHOT)) & set(run.names(Run.RUNNING))
    if node.alive and node.peer.standby:
        leaving |= set(run.names(Run.SENT_SNAPSHOT.peer)) & set(run.names(Run.RUNNING.peer))
    return sorted(leaving)


def work(call: Call, name: FlagName) -> int:
    """Exit 0: done, or status is on. 1: status is off. 75: another change has won. 124: --wait has given up."""
    local = load_node(call)
    on = call.options.state == "on"
    empties_node = name == Flags.STANDBY and on
    if empties_node and (node := state_files.node_facts(local)).missing:
        raise Failure(Exit.UNAVAILABLE, f"{node.why_unheard}: no guest can leave this node")
    flag = read_own_flag(local, name) if name == Flags.STANDBY else read_flag(local, name)
    if call.options.state == "status":
        call.answer(**{str(name): "on" if flag.yes else "off"})
        return Exit.OK if flag.yes else Exit.NO
    if (on or flag.yes) and (guests := snapshots_at_risk(local, name, on)):
        raise snapshot_refusal("the standby", guests)
    if empties_node:
        expected = forecast(local, known_vms(local)[0])
        for sentence in expected.sentences:
            call.log(local.config.names.put(sentence))
        for guest, disk in kernel.read().items():
            if disk.serves_peer and not disk.primary and disk.peer_role == "Primary":
                call.warn(f"{guest} runs on the peer with this node's copy: a reboot would freeze it")
    elif name == Flags.STANDBY:
        forget_failures(call, local)
    call.progress(f"switching {name} {call.options.state}")
    is_suspended = empties_node and node.me.needed
    if flag.yes != on or is_suspended or flag.text:  # kc-power would end a flag with its text
        call.note_typed()
        set_flag(call, local, name, on)
        retry_migrations(call, local)
        if on and not call.dry:
            call.log(f"undo it with: {call.program} off")
    elif name == Flags.MAINTENANCE and (on or state_files.node_facts(local).alive):
        # the peer may have changed it unheard; but a repeated `off` must not outcount a silent peer's later `on`
        set_flag(call, local, name, on)
    waits = call.options.wait and not call.dry
    if waits and empties_node:
        wait_until_empty(call, local, expected.held)
    elif waits and name == Flags.MAINTENANCE:
        wait_for_confirmation(call, local, on)
    elif name == Flags.MAINTENANCE:
        await_peer(call, local, name, on)
    call.answer(**{str(name): "on" if on else "off"})
    return Exit.OK


STANDBY = "Move all guests off this node and keep them away."
STANDBY_DANGER = "a guest that cannot migrate is restarted, and its power is cut if it exceeds its stop_timeout."
MAINTENANCE = "Suspend automatic actions on both nodes."
standby = Command(
    "kc-standby",
    STANDBY,
    lambda call: work(call, Flags.STANDBY),
    arguments,
    timeout=DEFAULT_TIMEOUT,
    answers=(Exit.NO,),
    danger=STANDBY_DANGER,
)
maintenance = Command(
    "kc-maintenance", MAINTENANCE, lambda call: work(call, Flags.MAINTENANCE), arguments, answers=(Exit.NO,)
)

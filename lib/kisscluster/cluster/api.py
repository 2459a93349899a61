"""The core's interface: all that tools may import from cluster/.

Imports are most of a command's run time. So a name's module is loaded only when a tool imports that name, and each name
stands here twice: in an import for mypy, and in HOMES. tests/lint/test_python.py checks that both lists agree.

A module is offered whole if the simulator replaces its functions, or if their names are unclear without it.
"""

# mypy: implicit-reexport
# ruff: noqa: F401

from typing import TYPE_CHECKING

HOMES = {
    "act": "drbd",
    "act.reset": "reset",
    "commands.arguments": "checked_vm_name edited_vm for_unit is_typed load_node named_vm not_here unit_option "
        "vm_argument where_else",
    "commands.flags": "clear_failure renew_generation retry_migrations set_flag",
    "commands.kc_demote": "demote",
    "commands.kc_fence": "LAST_LOGGED",
    "commands.kc_promote": "PROMOTE_TIMEOUT promote_once",
    "commands.kc_vm_start": "start_guest",
    "commands.kc_vm_stop": "power_off stop_duration wait_until_stopped",
    "commands.leaving": "disconnect_disks",
    "commands.markers": "claim clear_ahead",
    "commands.migrate_queue": "Forecast forecast running_here",
    "commands.wakeups": "note_run",
    "decide": "memory plan",
    "decide.drbd_config": "OPTIONS ZEROES options",
    "decide.drbd_state": "FAILED_DISK Drbd",
    "decide.facts": "ALWAYS NEW SILENT STEADY TAKEN UNTHAWED NodeFacts Side VmFacts",
    "decide.failing": "Death",
    "decide.first_copy": "JUST_CREATED",
    "decide.memory": "largest_guest most",
    "decide.migrate": "DECLINED FIRST_PORT MOVED PORTS STAYS TOO_BUSY refusal",
    "decide.migration_pace": "MAX_SLOWED Progress",
    "decide.operator_flags": "NOT_BEGUN Flag",
    "decide.plan": "TAKE WAIT Action busy",
    "decide.promote": "CLAIM DONE GO GO_ALONE STALE_COPY may_promote verdict",
    "decide.quorum": "ALL DUPLICATE HOLD HOME MISSING NONE Decision decide link_faults",
    "decide.safety_rules": "belongs_here is_overwritten leaves_behind may_go_alone only_by_failure running_where",
    "decide.start_order": "MAX_GUESTS Capacity Guest in_turn too_small",
    "for_tools": "drill_hooks fence_check snapshot_control snapshots thaw",
    "for_tools.drill_hooks": "DRILL_GUEST",
    "for_tools.empty_disk": "report_empty_disk",
    "for_tools.fence_check": "faults",
    "for_tools.file_digests": "CONFIG FOLDERS HANDMADE PAIR RESOURCES own_files path_of",
    "for_tools.hooks": "PROVING REHEARSING",
    "for_tools.overwrite_rules": "objection",
    "for_tools.rehearsal_inputs": "RETRY_INTERVAL expected_fingerprint fingerprint was_unready",
    "for_tools.snapshot_control": "SEAL ask control_socket data_socket",
    "for_tools.snapshot_state": "ACTIVE BEGUN MAX_AGE ROLLBACK SEALED VOID SnapshotState",
    "heartbeat": "ethernet",
    "heartbeat.ethernet": "interfaces",
    "observe": "kernel resync software_raid state_files",
    "observe.capacity": "all_guests node_capacity",
    "observe.cpu_compatibility": "cpu_mismatch with_processor",
    "observe.kernel": "text_of",
    "observe.last_good_config": "GOOD RUNNING good_vm known_vms load_config",
    "observe.migration_queue": "migrants",
    "observe.node_faults": "config_error secret",
    "observe.state_files": "DEADLINES DEADLINE_AGE UNKNOWN LocalNode changed_at facts_of facts_of_all failover_stalled "
        "failure_flags hung_disks notify_stalled peer_start peer_steady_for read_flag read_own_flag vm_facts",
}

if TYPE_CHECKING:
    from kisscluster.cluster.act import drbd
    from kisscluster.cluster.act.reset import reset
    from kisscluster.cluster.commands.arguments import (
        checked_vm_name,
        edited_vm,
        for_unit,
        is_typed,
        load_node,
        named_vm,
        not_here,
        unit_option,
        vm_argument,
        where_else,
    )
    from kisscluster.cluster.commands.flags import clear_failure, renew_generation, retry_migrations, set_flag
    from kisscluster.cluster.commands.kc_demote import demote
    from kisscluster.cluster.commands.kc_fence import LAST_LOGGED
    from kisscluster.cluster.commands.kc_promote import PROMOTE_TIMEOUT, promote_once
    from kisscluster.cluster.commands.kc_vm_start import start_guest
    from kisscluster.cluster.commands.kc_vm_stop import power_off, stop_duration, wait_until_stopped
    from kisscluster.cluster.commands.leaving import disconnect_disks
    from kisscluster.cluster.commands.markers import claim, clear_ahead
    from kisscluster.cluster.commands.migrate_queue import Forecast, forecast, running_here
    from kisscluster.cluster.commands.wakeups import note_run
    from kisscluster.cluster.decide import memory, plan
    from kisscluster.cluster.decide.drbd_config import OPTIONS, ZEROES, options
    from kisscluster.cluster.decide.drbd_state import FAILED_DISK, Drbd
    from kisscluster.cluster.decide.facts import ALWAYS, NEW, SILENT, STEADY, TAKEN, UNTHAWED, NodeFacts, Side, VmFacts
    from kisscluster.cluster.decide.failing import Death
    from kisscluster.cluster.decide.first_copy import JUST_CREATED
    from kisscluster.cluster.decide.memory import largest_guest, most
    from kisscluster.cluster.decide.migrate import DECLINED, FIRST_PORT, MOVED, PORTS, STAYS, TOO_BUSY, refusal
    from kisscluster.cluster.decide.migration_pace import MAX_SLOWED, Progress
    from kisscluster.cluster.decide.operator_flags import NOT_BEGUN, Flag
    from kisscluster.cluster.decide.plan import TAKE, WAIT, Action, busy
    from kisscluster.cluster.decide.promote import CLAIM, DONE, GO, GO_ALONE, STALE_COPY, may_promote, verdict
    from kisscluster.cluster.decide.quorum import (
        ALL,
        DUPLICATE,
        HOLD,
        HOME,
        MISSING,
        NONE,
        Decision,
        decide,
        link_faults,
    )
    from kisscluster.cluster.decide.safety_rules import (
        belongs_here,
        is_overwritten,
        leaves_behind,
        may_go_alone,
        only_by_failure,
        running_where,
    )
    from kisscluster.cluster.decide.start_order import MAX_GUESTS, Capacity, Guest, in_turn, too_small
    from kisscluster.cluster.for_tools import drill_hooks, fence_check, snapshot_control, snapshots, thaw
    from kisscluster.cluster.for_tools.drill_hooks import DRILL_GUEST
    from kisscluster.cluster.for_tools.empty_disk import report_empty_disk
    from kisscluster.cluster.for_tools.fence_check import faults
    from kisscluster.cluster.for_tools.file_digests import (
        CONFIG,
        FOLDERS,
        HANDMADE,
        PAIR,
        RESOURCES,
        own_files,
        path_of,
    )
    from kisscluster.cluster.for_tools.hooks import PROVING, REHEARSING
    from kisscluster.cluster.for_tools.overwrite_rules import objection
    from kisscluster.cluster.for_tools.rehearsal_inputs import (
        RETRY_INTERVAL,
        expected_fingerprint,
        fingerprint,
        was_unready,
    )
    from kisscluster.cluster.for_tools.snapshot_control import SEAL, ask, control_socket, data_socket
    from kisscluster.cluster.for_tools.snapshot_state import (
        ACTIVE,
        BEGUN,
        MAX_AGE,
        ROLLBACK,
        SEALED,
        VOID,
        SnapshotState,
    )
    from kisscluster.cluster.heartbeat import ethernet
    from kisscluster.cluster.heartbeat.ethernet import interfaces
    from kisscluster.cluster.observe import kernel, resync, software_raid, state_files
    from kisscluster.cluster.observe.capacity import all_guests, node_capacity
    from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch, with_processor
    from kisscluster.cluster.observe.kernel import text_of
    from kisscluster.cluster.observe.last_good_config import GOOD, RUNNING, good_vm, known_vms, load_config
    from kisscluster.cluster.observe.migration_queue import migrants
    from kisscluster.cluster.observe.node_faults import config_error, secret
    from kisscluster.cluster.observe.state_files import (
        DEADLINE_AGE,
        DEADLINES,
        UNKNOWN,
        LocalNode,
        changed_at,
        facts_of,
        facts_of_all,
        failover_stalled,
        failure_flags,
        hung_disks,
        notify_stalled,
        peer_start,
        peer_steady_for,
        read_flag,
        read_own_flag,
        vm_facts,
    )
else:
    _HOME_OF = {name: home for home, names in HOMES.items() for name in names.split()}

    def __getattr__(name: str) -> object:
        if name not in _HOME_OF:
            raise AttributeError(f"{name} is not part of the core's interface")
        return getattr(__import__(f"kisscluster.cluster.{_HOME_OF[name]}", fromlist=[name]), name)

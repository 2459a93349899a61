"""The calls whose output is recorded. The record refers to them by name, so add a scene instead of changing one."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from tests.cli.configure_pair import ConfigurePair
from tests.cli.doctor_node import DoctorNode
from tests.cli.night import Night
from tests.cli.node import FakeNode
from tests.cli.notifier import Notifier
from tests.cli.situations import make_healthy
from tests.released import situations


class Scene(NamedTuple):
    arguments: str = ""  # {base} is the node's folder, {root} the checkout
    prepare: Callable[[FakeNode], object] | None = None  # a context manager that it returns encloses the call
    status: int = 0
    node: type[FakeNode] = FakeNode


SCENES: dict[str, dict[str, Scene]] = {
    "kc-adjust": {"adjusts": Scene("web1")},
    "kc-backup": {"to a folder": Scene("web1 {base}/store", situations.real_guest)},
    "kc-check": {
        "healthy": Scene("", make_healthy),
        "a guest has failed": Scene("", situations.guest_failed, 2),
        "bad configuration": Scene("", situations.bad_configuration, 3),
    },
    "kc-compare": {"equal copies": Scene("--share 100 web1", situations.equal_copies)},
    "kc-configure": {"a new guest": Scene(node=ConfigurePair)},
    "kc-console": {
        "the input ends": Scene("web1", situations.serial_port),
        "the guest is off": Scene("web1", status=1),
    },
    "kc-demote": {"demotes": Scene("web1")},
    "kc-doctor": {
        "finds nothing": Scene(node=DoctorNode),
        "badly installed": Scene("", situations.badly_installed, 1, DoctorNode),
    },
    "kc-drill": {
        "has passed": Scene("--wait", situations.drill_passed),
        "dismisses": Scene("--dismiss"),
    },
    "kc-failover": {
        "starts a guest": Scene(),
        "nothing to do": Scene("", make_healthy),
    },
    "kc-fence": {
        "confirms": Scene("--confirm", situations.peer_dead),
        "the peer is alive": Scene("--confirm", status=107),
    },
    "kc-fence-peer": {"the peer is dead": Scene("web1", situations.frozen, 5)},
    "kc-heartbeat": {  # the daemon prints no result; tests/net runs it beside the last release
        "could start": Scene("--dry-run", situations.has_secret),
        "no secret": Scene("--dry-run", status=78),
    },
    "kc-import": {"from Proxmox": Scene("{root}/tests/samples/proxmox.conf")},
    "kc-keygen": {
        "creates": Scene(),
        "a secret exists": Scene("", situations.has_secret, 107),
    },
    "kc-list": {
        "healthy": Scene("", make_healthy),
        "much to report": Scene("", situations.much_to_report),
        "named guests": Scene("web1 web2", situations.much_to_report),
        "a named guest with a snapshot": Scene("web1", situations.has_snapshot),
        "no such guest": Scene("web1 web3", status=78),
    },
    "kc-log": {"both nodes": Scene("--since 2026-12-21 --until 2026-12-22", situations.has_journal)},
    "kc-maintenance": {"begins": Scene("on"), "ends": Scene("off"), "is off": Scene("status", status=1)},
    "kc-metrics": {
        "healthy": Scene("", make_healthy),
        "much to report": Scene("", situations.much_to_report),
    },
    "kc-migrate": {"migrates": Scene("web1", situations.migration_succeeds)},
    "kc-monitor": {
        "resets": Scene("web1 reset", lambda node: node.qemu("monitor")),
        "asks QEMU": Scene("web1 qmp query-status", lambda node: node.qemu("monitor")),
    },
    "kc-night": {"backups are due": Scene("", Night)},
    "kc-notify": {"no news": Scene("", Notifier), "tests the hooks": Scene("--test", Notifier)},
    "kc-outdate": {
        "outdated": Scene("web1", situations.outdated),
        "primary": Scene("web1", situations.primary, 107),
    },
    "kc-power": {"on mains": Scene("", situations.on_mains), "no UPS": Scene(status=1)},
    "kc-promote": {
        "primary": Scene("web1", situations.primary),
        "the peer is primary": Scene("web1", situations.runs_on_peer, 1),
        "isolated": Scene("web1", situations.isolated, 106),
    },
    "kc-prove": {"boots": Scene("--scratch {base} mail", situations.bootable_backup)},
    "kc-quorum": {
        "healthy": Scene(),
        "the peer is dead": Scene("", situations.peer_dead),
        "isolated": Scene("", situations.isolated, 106),
        "what if": Scene("--what-if standby=yes"),
        "bad configuration": Scene("", situations.bad_configuration, 78),
    },
    "kc-rehearse": {"no guests": Scene("", situations.no_guests), "guests cannot start": Scene(status=1)},
    "kc-resolve": {
        "nothing waits": Scene(),
        "lists": Scene("", situations.split_brain, 1),
        "keeps a copy": Scene("--keep node1 --yes --here web1", situations.split_brain),
        "not confirmed": Scene("--keep node1 web1", situations.split_brain, 107),
    },
    "kc-restore": {
        "restores": Scene("--yes --scratch {base} web1", situations.backed_up),
        "restores one disk": Scene("--yes --scratch {base} web1 --disk 0", situations.backed_up),
        "lists": Scene("", situations.backed_up),
    },
    "kc-rollback": {"rolls back": Scene("--yes web1", situations.has_snapshot)},
    "kc-snapshot": {
        "takes": Scene("web1", situations.guest_on_drbd),
        "deletes": Scene("--delete web1", situations.has_snapshot),
    },
    "kc-standby": {"begins": Scene("on"), "ends": Scene("off"), "is off": Scene("status", status=1)},
    "kc-status": {
        "healthy": Scene("", make_healthy),
        "a guest has failed": Scene("", situations.guest_failed, 1),
        "a snapshot": Scene("", situations.has_snapshot, 1),
        "much to report": Scene("", situations.much_to_report, 1),
    },
    "kc-vm-start": {
        "starts": Scene("web1", lambda node: node.qemu()),
        "runs on the peer": Scene("web1", situations.runs_on_peer),
        "several guests": Scene("web1 web2", situations.starts_on_both_nodes),
    },
    "kc-vm-stop": {
        "stops": Scene("web1"),
        "several guests": Scene("web1 web2"),
        "one of several runs on the peer": Scene("--now web1 web2", situations.runs_on_peer, 1),
    },
}

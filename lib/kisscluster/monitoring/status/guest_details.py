"""Collect all that kc-list shows of a named guest."""

import re
import shlex
from typing import NamedTuple

from kisscluster.backup.api import last_backup_address, policy_of, without_passwords
from kisscluster.base.config import VM, Vm
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.drbd_config import backing_disks, options
from kisscluster.cluster.for_tools.snapshots import Summary
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.agent import Address
from kisscluster.hypervisor.hardware import SOCKET
from kisscluster.monitoring.status import migrations, room
from kisscluster.monitoring.status.guest_row import GuestRow, Place, guest_row
from kisscluster.monitoring.status.node_reports import find_halted

SHOWN_ELSEWHERE = ("memory", "cpus", "bridge", "mac", "slot", "identity")
SETTINGS = [key for key, entry in VM.items() if entry.is_hardware and key not in SHOWN_ELSEWHERE]
SETTINGS += ["order", "stop_timeout"]
VNC_PORT = 5900  # of display 0


class Card(NamedTuple):
    """The names are keys of kc-list --json, as are those of Volume."""

    number: int
    bridge: str
    mac: str
    slot: int | None
    addresses: list[str]


class Volume(NamedTuple):
    number: int
    size: int | None  # MiB; DRBD shows none while it reaches neither copy
    path: str  # below DRBD, on this node
    device: str


class Details(NamedTuple):
    vm: Vm
    row: GuestRow
    settings: dict[str, str]
    cards: list[Card]
    other_addresses: list[str]  # a peer with 0.10 does not report their cards
    volumes: list[Volume]
    store: str
    backup_address: str
    snapshot: Summary
    snapshot_node: str
    screen: str

    def as_json(self) -> dict[str, object]:
        return {
            "older": self.row.older,
            "settings": self.settings,
            "cards": [card._asdict() for card in self.cards],
            "volumes": [volume._asdict() for volume in self.volumes],
            "store": self.store,
            "backup": self.row.backup,
            "backup_address": self.backup_address,
            "snapshot": {"node": self.snapshot_node, **self.snapshot} if self.snapshot_node else {},
            "screen": self.screen,
        }


def rows_of(local: LocalNode, vms: list[Vm]) -> dict[Vm, GuestRow]:
    """Their places and states as in kc-status, without the problems, for which all guests would have to be read."""
    rows = {}
    for vm, node, facts in facts_of_all(local, vms):
        halted = find_halted(local, node) + migrations.find_stuck_handovers(local, node)
        is_halted = any(item.about == vm.name and item.topic == "halted" for item in halted)
        row = guest_row(local, node, vm, facts, [], lacking=None, halted=is_halted, older=False, too_large=False)
        rows[vm] = row._replace(older=_running_edition(local, row) not in (None, "", vm.edition))
    return rows


def _running_edition(local: LocalNode, row: GuestRow) -> str | None:
    if row.place is Place.NOWHERE:
        return None
    return local.run.read(Run.DEFINITION.at(Whose.PEERS if row.place is Place.PEER else Whose.MINE) / row.name)


def _settings(vm: Vm) -> dict[str, str]:
    values = vm._asdict() | {"stop_timeout": f"{vm.stop_timeout:g}"}
    return {key: _masked(str(values[key])) for key in SETTINGS}


def _masked(text: str) -> str:
    """A password needs one of these signs. The test spares most calls a slow import."""
    return without_passwords(text) if "=" in text or "@" in text else text


def _cards(vm: Vm, addresses: list[Address]) -> list[Card]:
    cards = []
    for place, bridge in vm.cards.items():
        mac, slot = vm.mac[place], vm.slot[place] if vm.slot else None
        cards.append(Card(place, bridge, mac, slot, [address.ip for address in addresses if address.mac == mac]))
    return cards


def _volumes(local: LocalNode, name: str) -> list[Volume]:
    disks = backing_disks(options(kernel.resource_file(name)), local.config.me.name)
    paths, sizes = {number: path for resource, number, path in disks if resource == name}, room.disk_sizes(name)
    volumes = []
    for number in sorted({*paths, *sizes}):
        size = sizes[number] >> 20 if sizes.get(number) else None
        volumes.append(Volume(number, size, paths.get(number, ""), f"{kernel.by_res()}/{name}/{number}"))
    return volumes


def display_address(vnc: str, folder: str) -> str:
    """Where QEMU serves the display, as ssh -L takes it. Empty if it serves none. `folder` has the guest's sockets."""
    if vnc == SOCKET:
        return f"{folder}/vnc"
    address = vnc.partition(",")[0]
    if address.startswith("unix:"):
        return address.removeprefix("unix:")
    found = re.fullmatch(r"(.*):([0-9]{1,5})", address)
    return f"{found[1] or 'localhost'}:{VNC_PORT + int(found[2])}" if found else ""


def _screen(local: LocalNode, vm: Vm, row: GuestRow) -> str:
    """A changed `vnc` applies only from the next start."""
    if row.place not in (Place.HERE, Place.PEER):
        return ""
    running = as_running(local, vm, _running_edition(local, row)) or vm
    address = display_address(running.vnc, qemu.folder(local.run.root, vm.name))
    return shlex.join(["ssh", "-L", f"{VNC_PORT + 1}:{address}", f"root@{row.runs_on}"]) if address else ""


def _snapshot(row: GuestRow, peer: str, snapshots: dict[str, Summary]) -> tuple[str, Summary]:
    """A usable one counts before a void one. The heartbeat shows that the peer has one, even if ssh fails."""
    known = {peer: Summary(), **snapshots} if row.peer_snapshot else snapshots
    return min(known.items(), key=lambda item: bool(item[1].get("void")), default=("", Summary()))


def gather(local: LocalNode, vm: Vm, row: GuestRow, addresses: list[Address], snapshots: dict[str, Summary]) -> Details:
    """`snapshots`: by the name of the node that has reported one."""
    snapshot_node, snapshot = _snapshot(row, local.config.peer.name, snapshots)
    return Details(
        vm=vm,
        row=row,
        settings=_settings(vm),
        cards=_cards(vm, addresses),
        other_addresses=[address.ip for address in addresses if address.mac not in vm.macs_in_use],
        volumes=_volumes(local, vm.name),
        store=_masked(policy_of(local.config, vm).store),
        backup_address=_masked(last_backup_address(local, vm)),
        snapshot=snapshot,
        snapshot_node=snapshot_node,
        screen=_screen(local, vm, row),
    )

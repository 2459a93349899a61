"""The text that kc-list prints for a named guest."""

from kisscluster.base import clock
from kisscluster.base.definition_text import MIB, size_text
from kisscluster.base.state import printable
from kisscluster.base.terminal import print_table
from kisscluster.hypervisor.hardware import uuid_of, volume_name
from kisscluster.monitoring.status.guest_details import Card, Details, Volume
from kisscluster.monitoring.status.guest_row import GuestRow, Place
from kisscluster.monitoring.status.list_table import short


def _state(row: GuestRow) -> str:
    text = row.state.value if row.place is Place.NOWHERE else f"{row.state.value} on {row.runs_on}"
    if row.overwritten:
        return f"{text}, and a change of its disks is not finished: see kc-status"
    return f"{text}, with an older configuration: this one applies from its next start" if row.older else text


def _card(card: Card) -> tuple[str, str]:
    slot = f"slot {card.slot}" if card.slot else ""
    return f"card {card.number}", "  ".join(filter(None, (card.bridge, card.mac, slot, " ".join(card.addresses))))


def _volume(volume: Volume) -> tuple[str, str]:
    size = "?" if volume.size is None else short(volume.size * MIB)
    return volume_name(volume.number), f"{size}  {volume.path or '?'}"


def _backup(details: Details) -> str:
    if details.row.backup:
        return f"{clock.format_time(details.row.backup)}  {details.backup_address}"
    return f"none yet in {details.store}" if details.store else "none: it has no store"


def _snapshot(details: Details) -> str:
    snapshot, node = details.snapshot, details.snapshot_node
    if not snapshot:
        return f"on {node}" if node else "none"
    fate = f"void: {snapshot['void']}" if snapshot["void"] else f"{snapshot['mib']} MiB, until {snapshot['until']}"
    return f"{snapshot['since']} on {node}, {fate}"


def _screen(details: Details) -> str:
    if details.screen:
        return details.screen
    if details.row.place is Place.NOWHERE:
        return "none: it does not run"
    return "?" if details.row.place is Place.BOTH else f"none; for its serial console: kc-console {details.vm.name}"


def print_details(details: Details, is_first: bool) -> None:
    vm = details.vm
    lines = [("state", _state(details.row)), ("home", vm.node), ("uuid", uuid_of(vm))]
    lines += [("memory", size_text(vm.memory * MIB)), ("cpus", str(vm.cpus))]
    lines += [(key, value) for key, value in details.settings.items() if value]
    lines += map(_card, details.cards)
    if details.other_addresses:
        lines.append(("addresses", " ".join(details.other_addresses)))
    lines += [_volume(volume) for volume in details.volumes] or [("disks", "?")]
    lines += [("backup", _backup(details)), ("snapshot", _snapshot(details)), ("screen", _screen(details))]
    print(vm.name if is_first else f"\n{vm.name}")
    print_table([(label, printable(text, "")) for label, text in lines])

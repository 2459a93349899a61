"""Measure what must be alike on both nodes. status/differences.py compares it.

Each trait is a folder below local/. Its file `all` has the most common value, and only a guest or a bridge with another
value has a file of its own. Only the first word of a value is compared.
"""

import os
import zlib
from collections import Counter
from collections.abc import Mapping

from kisscluster.backup.api import policy_of, store_problem
from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm, bridges_of
from kisscluster.base.state import as_value, is_vm_name, system_path
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder, Whose
from kisscluster.cluster.decide.drbd_config import backing_disks
from kisscluster.cluster.for_tools.file_digests import PAIR
from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.status import room
from kisscluster.monitoring.status.accept_overcommit import end_acceptance

UNKNOWN, REACHED, UNREACHED = "-", "yes", "no"
DAY, STORE_TIMEOUT = 86400, 60.0  # seconds; a sleeping disk has to spin up


def publish_machine(call: Call, local: LocalNode, vms: list[Vm], drbd_options: Mapping[str, str]) -> None:
    disks: dict[str, list[str]] = {vm.name: [] for vm in vms}
    for name, _, path in backing_disks(drbd_options, local.config.me.name):
        if name in disks:
            disks[name].append(path)
    _publish(call, Run.SECTORS, {name: _sectors(paths) for name, paths in disks.items()})
    _publish(call, Run.MTU, {bridge: kernel.mtu(bridge) or UNKNOWN for bridge in sorted(bridges_of(vms))})
    _publish(call, Run.AUTH, {PAIR: _authentication(drbd_options)})
    _publish(call, Run.ZONE, {PAIR: _time_zone()})
    lan = ethernet.interfaces().get(local.config.me.production, "")
    _publish(call, Run.MAC, {PAIR: kernel.mac(lan) or UNKNOWN})
    end_acceptance(call, local, vms)
    call.write(local.run, Run.MEMORY, str(room.measure(local, vms)))


def publish_stores(call: Call, local: LocalNode, vms: list[Vm]) -> None:
    """This can take minutes if a store hangs."""
    stores = {vm.name: policy_of(local.config, vm).store for vm in vms}
    one_guest = {store: name for name, store in stores.items()}
    access = {store: _access(call, local, store, name) for store, name in one_guest.items()}
    _publish(call, Run.STORE, {name: access[store] for name, store in stores.items()})


def value(local: LocalNode, whose: Whose, trait: RunFolder, subject: str) -> str:
    folder = trait.at(whose)
    return local.run.read(folder / subject) or local.run.read(folder / PAIR) or UNKNOWN


def _publish(call: Call, trait: RunFolder, values: Mapping[str, str]) -> None:
    common = next((text for text, _ in Counter(values.values()).most_common(1)), UNKNOWN)
    files = {subject: text for subject, text in values.items() if text != common and is_vm_name(subject)}
    if files or common != UNKNOWN:
        files[PAIR] = common
    call.write_folder(call.run, trait, {name: as_value(text) for name, text in files.items()})


def _sectors(paths: list[str]) -> str:
    sizes = [kernel.sector_size(path) for path in paths]
    if not sizes or not all(sizes):
        return UNKNOWN
    return str(sizes[0]) if len(set(sizes)) == 1 else "/".join(map(str, sizes))


def _authentication(drbd_options: Mapping[str, str]) -> str:
    """Heartbeats are public, so the digest is too short to confirm a guessed secret."""
    if not drbd_options:
        return UNKNOWN
    algorithm, secret = (drbd_options.get(f"common net {option}") for option in ("cram-hmac-alg", "shared-secret"))
    return f"{zlib.crc32(f'{algorithm} {secret}'.encode()) & 0xFFFF:04x}" if algorithm else "none"


def _time_zone() -> str:
    """Such as `+0100/+0200 Europe/Berlin`. Zones with the same offsets in January and July count as alike."""
    from datetime import datetime
    from zoneinfo import ZoneInfo

    file = system_path("/etc/localtime")
    try:
        with open(file, "rb") as stream:
            zone = ZoneInfo.from_file(stream)
    except (OSError, ValueError):
        return "+0000 UTC"  # as the C library assumes
    year = int(clock.format_time(clock.wall(), "%Y"))
    days = [datetime(year, month, 15, tzinfo=zone) for month in (1, 7)]
    offsets = "/".join(dict.fromkeys(day.strftime("%z") for day in days))
    return f"{offsets} {os.path.realpath(file).partition('zoneinfo/')[2] or days[0].tzname()}"


def _access(call: Call, local: LocalNode, store: str, guest: str) -> str:
    """While both nodes agree, a server is asked only once a day: each login wakes its disks."""
    if not store:
        return UNKNOWN
    file = Run.REACHED / f"{zlib.crc32(store.encode()):08x}"
    last, theirs = local.run.read(file) or "", value(local, Whose.PEERS, Run.STORE, guest).split()[0]
    recent = last and (local.run.age(file) or 0) < DAY and theirs in (UNKNOWN, last.split()[0])
    if recent and not store.startswith("/"):
        return last
    why = store_problem(local, store, STORE_TIMEOUT)
    found = as_value(f"{UNREACHED} {why}") if why else REACHED
    call.remove(local.run, file)  # so that its age starts again
    call.write(local.run, file, found)
    return found

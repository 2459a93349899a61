"""Why a new guest cannot get the cloud-init disk that its definition asks for."""

from collections.abc import Iterable, Iterator

from kisscluster.base.definition_text import is_absent
from kisscluster.configure.decide.cloud_init import AUTHORIZED_KEYS, interface
from kisscluster.configure.decide.definitions import Definition, Error
from kisscluster.configure.decide.guest import Guest

DATA_DISK = 1 << 30  # bytes from which a disk was surely meant for something else


def of_guest(guest: Guest, defined: Iterable[Definition]) -> Iterator[Error]:
    definition, seed = guest.definition, guest.seed
    if not seed:
        return
    if not seed.keys and "ssh_keys" not in definition.seed_settings:
        why = f"{AUTHORIZED_KEYS} on {guest.home.name} has no key except the nodes' own and restricted ones"
        yield definition.error(f"key cloud_init.ssh_keys, missing: {why}: expected your public key, or [] for none")
    volume = next(copy.volume for copy in definition.copies if copy.is_seed)
    if definition.sizes[volume] >= DATA_DISK:
        size = definition.values["disks"][volume]
        yield definition.wrong("disks", f"expected 1M in place of {size}, for cloud_init; empty disks come after it")
    if not seed.address:
        return

    def wrong(why: str) -> Error:
        return definition.wrong("cloud_init.address", why, definition.seed_settings["address"])

    if str(seed.address.ip) in guest.home.lan_addresses:
        yield wrong("expected a free address, but this is a node's or the ping address")
    for other in defined:
        if other is definition or other.absent or _first_bridge(other) != _first_bridge(definition):
            continue
        if (address := interface(other.seed_settings.get("address"))) and address.ip == seed.address.ip:
            yield wrong(f"expected a free address, but {other.file} has it too")


def _first_bridge(definition: Definition) -> str:
    return next((bridge for bridge in definition.bridges if not is_absent(bridge)), "")

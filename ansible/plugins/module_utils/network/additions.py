"""Add a VLAN's bridge to a running node, and touch no other link.

No manager takes part: `networkctl reload` would set the card up anew, and ifup would run the owner's hooks. Both accept
the links at their next start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from .facts import Link, Machine
from .switch_over import Commands


class Addition(NamedTuple):
    port: Link  # the VLAN; its master is the bridge
    add: Commands  # each must succeed
    remove: Commands
    trunks: list[str]  # the guests' interfaces that now carry this VLAN


def addable(machine: Machine, links: Mapping[str, Link]) -> list[Link]:
    """The VLANs of the further bridges that exist as planned, or need no change of another link."""
    return [port for port in links.values() if port.tag and port.master and not links[port.master].address
            and not has_obstacle(machine, port)]


def has_obstacle(machine: Machine, port: Link) -> bool:
    """The kernel allows each tag only once on a card, and a second port would join two networks."""
    bridge = machine.interfaces.get(port.master)
    planned = port.name, port.parent, port.tag, port.master
    return bool(bridge and bridge.kind != "bridge") or any(
        (one.name, one.parent, one.tag, one.master) != planned for one in machine.interfaces.values()
        if one.name == port.name or (one.parent, one.tag) == (port.parent, port.tag)
        or one in machine.uplinks(port.master))


def additions(machine: Machine, ports: Sequence[Link]) -> list[Addition]:
    """A link that is down may be left from an interrupted run."""
    found = []
    for port in ports:
        kinds = {port.master: ["type", "bridge", "stp_state", "0", "forward_delay", "0"],
                 port.name: ["link", port.parent, "master", port.master, "type", "vlan", "id", str(port.tag)]}
        missing = [name for name in kinds if name not in machine.interfaces]
        add = [["ip", "link", "add", "name", name, *kinds[name]] for name in missing]
        for name in kinds:
            if name in missing or not machine.interfaces[name].up:
                # or a router in that VLAN would give the node an address
                add += [["sysctl", "-q", "--ignore", f"net/ipv6/conf/{name}/disable_ipv6=1"],
                        ["ip", "link", "set", "dev", name, "up"]]
        if add:
            remove = [["ip", "link", "delete", "dev", name] for name in reversed(missing)]
            found.append(Addition(port, add, remove, trunks(machine, port) if port.name in missing else []))
    return found


def trunks(machine: Machine, port: Link) -> list[str]:
    """A VLAN on the card gets its frames before the card's bridge does."""
    bridge = machine.interfaces[port.parent].master
    return [name for name, one in machine.interfaces.items() if bridge and one.master == bridge and name != port.parent]


def own_vlans(machine: Machine, added: Sequence[Addition]) -> Iterator[str]:
    """Refuse to take a VLAN from the node itself, which may have it on the LAN's bridge."""
    for port in (addition.port for addition in added):
        for one in machine.interfaces.values():
            if one.parent and (one.parent, one.tag) == (machine.interfaces[port.parent].master, port.tag):
                yield (f"{one.name} would lose VLAN {port.tag} to {port.master}. Remove it, and give its addresses to"
                       f" {port.master} afterwards.")


def tagging_guests(added: Sequence[Addition], heard: Collection[tuple[str, int]]) -> list[str]:
    """Refuse to take a VLAN from a guest. `heard`: the interfaces from which tagged frames came, each with the tag."""
    return [f"The guest on the interface {name} tags VLAN {port.tag} itself, and would lose it to {port.master}. Stop"
            f" that guest, run the playbook again, and give the guest a card in {port.master}."
            for port, _, _, names in added for name in names if (name, port.tag) in heard]

"""Find the guests' bridges that lead nowhere, and redundant cards without a signal. They get no vote."""

from collections.abc import Callable
from typing import NamedTuple

from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import State, system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

NET = "/sys/class/net"


class Uplinks(NamedTuple):
    wired: set[str]
    dead: dict[str, str]  # the reason, by bridge
    spare: set[str]  # cards without a signal, whose bond or bridge still has another

    @property
    def findings(self) -> dict[str, Finding]:
        """By topic."""
        out = {}
        if self.dead:
            out["uplink"] = finding("uplink:dead", bridges=", ".join(map(" ".join, self.dead.items())))
        if self.spare:
            out["bond"] = finding("bond:degraded", cards=", ".join(sorted(self.spare)))
        return out


def read(local: LocalNode, bridges: set[str], lan: Callable[[], str]) -> Uplinks:
    """A bridge that never had a card on either node connects only guests, or is routed.

    `lan` returns the interface that has the production address.
    """
    out = Uplinks(bridges.intersection(local.run.names(Run.WIRED)), {}, set())
    existing = bridges.intersection(kernel.bridges())  # a rehearsal reports the others
    for bridge in sorted(existing):
        if _has_hardware(bridge):
            out.wired.add(bridge)
        cards = _cards(bridge)
        if cards and _works(bridge):
            out.spare.update(filter(_has_lost_signal, cards))
        elif bridge in out.wired or local.run.has(Run.WIRED.peer / bridge) or bridge == lan():
            if not cards:
                out.dead[bridge] = "has lost its network card"
            elif not _is_lan_lost(lan(), cards):
                out.dead[bridge] = f"has no signal on {' or '.join(sorted(_ports(bridge)))}"
    for bond in filter(_works, kernel.interfaces_with("bonding")):
        out.spare.update(card for card in _cards(bond) if _carrier(card) == "0")
    return out


def _files(interface: str) -> list[str]:
    return State(system_path(NET)).names(interface)


def _ports(interface: str) -> list[str]:
    """What lies directly below a bridge, bond or VLAN, without the guests' interfaces and those that are vanishing."""
    below = [name.removeprefix("lower_") for name in _files(interface) if name.startswith("lower_")]
    ports = [name for name in below if (files := _files(name)) and "tun_flags" not in files]
    return list(filter(_has_hardware, ports)) or ports  # a container's veth must not hide a dead card


def _has_hardware(interface: str) -> bool:
    """A veth comes and goes with its container, and is no sign that a bridge should lead anywhere."""
    return "device" in _files(interface) or any(map(_has_hardware, _ports(interface)))


def _has_lost_signal(card: str) -> bool:
    """A bridge's port that has had no signal since the boot is unused."""
    is_unused = kernel.text_of(system_path(f"{NET}/{card}/carrier_up_count")).strip() == "0"
    return _carrier(card) == "0" and _has_hardware(card) and not is_unused


def _cards(interface: str) -> set[str]:
    """The lowest interfaces below this one."""
    return {card for port in _ports(interface) for card in _cards(port) or {port}}


def _carrier(interface: str) -> str:
    """1, 0, or empty for an interface that was set down."""
    return kernel.text_of(system_path(f"{NET}/{interface}/carrier")).strip()


def _works(interface: str) -> bool:
    """Its own carrier is not enough: a guest gives one to its bridge, and a bond without miimon always has one."""
    ports = _ports(interface)
    return _carrier(interface) == "1" and (not ports or any(map(_works, ports)))


def _is_lan_lost(lan: str, cards: set[str]) -> bool:
    """These are the LAN's cards, and kc-heartbeat reports their loss."""
    return bool(lan) and not _works(lan) and cards <= (_cards(lan) or {lan})

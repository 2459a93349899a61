"""Check that the guests' bridges reach the LAN, now and after the next boot."""

import os
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from kisscluster.base.config import Node
from kisscluster.base.problem import Problem, problem
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path
from kisscluster.cluster.observe import kernel
from kisscluster.monitoring.doctor.carrier import LINKS

Link = dict[str, Any]  # as `ip -json -details address` prints it


def managed_twice(links: Sequence[Link], runner: Runner) -> list[str]:
    """The cards of systemd-networkd for which udev starts ifup. It does so even if networking.service is disabled."""
    states = {link["ifname"]: kernel.text_of(system_path(f"{LINKS}/{link.get('ifindex')}")) for link in links}
    cards = [card for card, state in states.items() if "NETWORK_FILE=" in state and not _is_masked(card)]
    hotplug = runner.query("ifquery", "--list", "--allow=hotplug").stdout.split() if cards else []
    return [card for card in cards if card in hotplug and _gets_address(card, runner)]


def _gets_address(card: str, runner: Runner) -> bool:
    """A stanza with only hooks is harmless."""
    steps = runner.query("ifup", "--no-act", "--force", "--no-scripts", card)
    return bool(steps.status or re.search("addr add|dhc", steps.message))


def _unit(card: str) -> str:
    """As systemd-escape(1) names it."""
    return "ifup@" + card.replace("-", r"\x2d") + ".service"


def _is_masked(card: str) -> bool:
    units = (system_path(f"/etc/systemd/system/{_unit(name)}") for name in (card, ""))
    return os.devnull in map(os.path.realpath, units)


def _kind(link: Link) -> str:
    return str(link.get("linkinfo", {}).get("info_kind", ""))


def _addresses(link: Link) -> list[str]:
    """Without the link-local one, which the kernel gives to every interface."""
    return [one["local"] for one in link.get("addr_info", []) if one.get("local") and one.get("scope") != "link"]


def _has_only_automatic_ipv6(link: Link) -> bool:
    found = link.get("addr_info", [])
    ipv6 = [one for one in found if one.get("family") == "inet6" and (one.get("dynamic") or one.get("scope") == "link")]
    return bool(found) and ipv6 == found


def _blocks_for(bridge: Link) -> float:
    """The kernel's spanning tree blocks a new port for two forward delays, which are in hundredths of a second."""
    settings = bridge.get("linkinfo", {}).get("info_data", {})
    return 2 * int(settings.get("forward_delay", 0)) / 100 if settings.get("stp_state") == 1 else 0


def judge_bridges(me: Node, used: Collection[str], links: Sequence[Link], twice: Sequence[str]) -> Iterator[Problem]:
    """`used`: the guests' bridges."""
    for card in twice:
        yield problem("setup:hotplug", me.name, card=card, unit=shlex.quote(_unit(card)))
    every = {link["ifname"]: _addresses(link) for link in links if _kind(link) == "bridge"}
    bridges = {name: addresses for name, addresses in every.items() if name in used or me.production in addresses}
    ports = [link for link in links if link.get("master") in bridges and _kind(link) != "tun"]
    for port in ports:
        if found := ", ".join(_addresses(port)):
            yield problem("setup:port", me.name, card=port["ifname"], bridge=port["master"], addresses=found)
    for link in links:
        if link["ifname"] in bridges and _has_only_automatic_ipv6(link):
            yield problem("setup:reachable", me.name, bridge=link["ifname"])
        if link["ifname"] in used and (seconds := _blocks_for(link)):
            yield problem("setup:spanning_tree", me.name, bridge=link["ifname"], seconds=seconds)
    for name, addresses in bridges.items():
        # A further bridge may connect only guests, and one with an address of its own may be routed
        is_for_lan = me.production in addresses or not (ports or any(bridges.values()))
        if is_for_lan and not any(port["master"] == name for port in ports):
            yield problem("setup:uplink", me.name, bridge=name)

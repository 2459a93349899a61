"""Turn what the nodes' state files show into sentences for an administrator."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from kisscluster.base.finding import Finding
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Links
from tests.lab.pair import VMS, other

Files = Mapping[str, str]  # by their names below /run/kisscluster
PER_GUEST = ("drbd", "even", "outgoing", "local/failed", "local/unready")
WATCHED = ("links", "rehearsed", *(f"{folder}/{vm}" for folder in PER_GUEST for vm in VMS))


def sentences(node: str, files: Files) -> Iterator[str]:
    """What is true on that node now."""
    yield f"{node} has booted"
    if links := Links.parse(files.get("links", "")):
        yield from _about_links(node, links)
    for vm in VMS:
        yield from _about_guest(node, vm, files)
    if "rehearsed" in files and not any(f"local/unready/{vm}" in files for vm in VMS):
        yield f"{node} has checked that it could start every guest"


def _about_links(node: str, links: Links) -> Iterator[str]:
    peer = other(node)
    if links.storage and links.production:
        yield f"{node} hears {peer} on both networks"
    elif links.starting:
        return
    elif links.storage or links.production:
        yield f"{node} hears {peer} only on the {'storage link' if links.storage else 'LAN'}"
    elif not links.trace and links.ping:
        yield f"{node} declares {peer} dead: it shows no sign of life, and the switch answers"
    elif not links.trace:
        yield f"{node} has lost {peer}, and waits for an answer from the switch"


def _about_guest(node: str, vm: str, files: Files) -> Iterator[str]:
    if disk := Drbd.parse(files.get(f"drbd/{vm}")):
        if disk.waiting:
            yield f"{vm} pauses on {node}: DRBD has lost the other copy"
        elif disk.running_alone:
            yield f"{node} uses {vm}'s disk without the mirror"
        elif disk.connection == "SyncTarget":
            yield f"DRBD copies {vm}'s latest writes to {node}"
    if is_mirrored(vm, files):
        yield f"both copies of {vm}'s disk are equal"
    if f"outgoing/{vm}" in files:
        yield f"{vm} migrates live to {other(node)}"
    if found := Finding.parse(files.get(f"local/unready/{vm}")):
        yield f"{vm} could not start on {node}: {found.text}"


def is_mirrored(vm: str, files: Files) -> bool:
    disk = Drbd.parse(files.get(f"drbd/{vm}"))
    return disk is not None and disk.even and f"even/{vm}" in files


def is_ready(files: Files) -> bool:
    """Could this node take over every guest at once?"""
    links = Links.parse(files.get("links", ""))
    connected = links is not None and links.storage and links.production and links.steady and links.unbroken
    return connected and all(is_mirrored(vm, files) for vm in VMS)

"""Queries about a node's DRBD resources and devices."""

from __future__ import annotations

import os
import xml.etree.ElementTree as ElementTree
from typing import Any

BY_RES = "/dev/drbd/by-res"
# the data identifier that create-md writes: such a disk has never held data
JUST_CREATED = "0000000000000004"


def resources(text: str, node: str, numbers: dict[str, int]) -> dict[str, dict[str, Any]]:
    """The port, minors and disks of each resource on a node, from `drbdadm dump-xml`.

    Resources whose disks are not numbered from 0 are left out. numbers: the volumes that are not disks, by purpose.
    """
    out = {}
    for resource in ElementTree.fromstring(text).iter("resource"):
        host = next((host for host in resource.findall("host") if host.get("name", "").split(".")[0] == node), None)
        address = None if host is None else host.find("address")
        if host is None or address is None:
            continue
        disks = {int(volume.get("vnr", "0")): _disk(volume) for volume in host.findall("volume")}
        others = {key: disks.pop(number) for key, number in numbers.items() if number in disks}
        if sorted(disks) == list(range(len(disks))) and disks:
            ordered = [disks[number] for number in sorted(disks)]
            out[resource.get("name", "")] = {"port": int(address.get("port", "0")), "disks": ordered, **others}
    return out


def thin(text: str) -> dict[str, dict[str, list[int]]]:
    """By node and resource, the volumes that DRBD's files treat as thin; from `drbdadm dump-xml`."""
    option = "section[@name='disk']/option[@name='discard-zeroes-if-aligned'][@value='yes']"
    out: dict[str, dict[str, list[int]]] = {}
    for resource in ElementTree.fromstring(text).iter("resource"):
        for host in resource.findall("host"):
            numbers = [int(one.get("vnr", "0")) for one in host.findall("volume") if one.find(option) is not None]
            out.setdefault(host.get("name", ""), {})[resource.get("name", "")] = numbers
    return out


def _disk(volume: ElementTree.Element) -> dict[str, Any]:
    device = volume.find("device")
    minor = "0" if device is None else device.get("minor", "0")
    return {"minor": int(minor), "path": (volume.findtext("disk") or "").strip()}


def identifier(status: int, output: str) -> str | None:
    """DRBD's data identifier of a disk, from `drbdadm get-gi`; None if `dump-md` finds no meta-data.

    Raises ValueError for any other output: a disk in an unknown state must not be taken for an empty one.
    """
    first = output.strip().split(":")[0]
    if status == 0 and len(first) == 16 and all(digit in "0123456789ABCDEFabcdef" for digit in first):
        return first.upper()
    if status and "no valid meta" in output.lower():
        return None
    raise ValueError(f"drbdadm: {status}: {' '.join(output.split())}")


def identifiers(module: Any, name: str, volumes: list[int]) -> dict[int, str | None]:
    """The data identifier of each of a guest's volumes; raises ValueError."""
    out = {}
    for volume in volumes:
        disk = f"{name}/{volume}"
        status, output, stderr = module.run_command(["drbdadm", "get-gi", disk])
        if status:  # without meta-data get-gi exits with 1 and prints nothing; dump-md prints the reason
            status, output, stderr = module.run_command(["drbdadm", "dump-md", disk])
        try:
            out[volume] = identifier(status, output if status == 0 else f"{output} {stderr}")
        except ValueError as error:
            raise ValueError(f"{disk}: {error}") from None
    return out


def device_size(name: str, volume: int) -> int:
    """Bytes of a guest's DRBD device, from sysfs, as only a primary may open it. Raises OSError if it is down."""
    device = os.path.realpath(f"{BY_RES}/{name}/{volume}")
    try:
        with open(f"/sys/class/block/{os.path.basename(device)}/size", encoding="ascii") as stream:
            return int(stream.read()) * 512
    except FileNotFoundError:
        return os.stat(device).st_size

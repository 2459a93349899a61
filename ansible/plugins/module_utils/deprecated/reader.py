"""Validates the planned guest configurations with the KISScluster that is installed on the node."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Collection, Mapping
from tempfile import TemporaryDirectory
from typing import Any

OWN = {"identity": "a UUID", "mac": "an address", "vnc": "a display"}


def refused(config: str, shall: Mapping[str, str], gone: Collection[str], work: str | None = None,
            more: Mapping[str, str] | None = None) -> dict[str, list[str]]:
    """The errors, by definition file, that the texts in `shall` would cause as vm/NAME.conf. Imports the package.

    gone: guests that will be removed. work: a folder for temporary files. more: texts that are refused already, and
    are read only to report their other errors.
    Every planned guest, and every guest that is managed now, must be managed afterwards. A guest counts as valid only
    if load_vms() returns it, whatever messages there are. A refused guest keeps its current file.
    """
    from kisscluster.base.config import load, load_vm, load_vms
    from kisscluster.base.exits import Failure

    folder = f"{os.path.dirname(config)}/vm"
    out: dict[str, list[str]] = {}
    try:
        had = {vm.name: vm for vm in load_vms(load(config))[0]}
        with TemporaryDirectory(dir=work) as made:
            os.mkdir(f"{made}/vm")
            shutil.copy(config, f"{made}/kisscluster.conf")
            pair = load(f"{made}/kisscluster.conf")
            vms = {name: vm for name, vm in had.items() if name not in gone}
            for name, text in {**(more or {}), **shall}.items():
                with open(f"{made}/vm/{name}.conf", "w", encoding="utf-8") as stream:
                    stream.write(text)
                try:
                    vm = load_vm(pair, name)
                except Failure as failure:
                    out[f"vm/{name}.yml"] = _error_lines(name, str(failure))
                if name in shall and f"vm/{name}.yml" not in out:
                    vms[name] = vm
                else:
                    os.unlink(f"{made}/vm/{name}.conf")
            for name, vm in vms.items():
                if had.get(name) is vm:
                    shutil.copy(f"{folder}/{name}.conf", f"{made}/vm/{name}.conf")
            managed, mistakes = load_vms(pair)
    except Failure as failure:
        return {"": [str(failure)]}
    twins = _twins(list(vms.values()), had)
    lost = sorted(vms.keys() - {vm.name for vm in managed})
    why = f"could not be managed: {'; '.join(mistakes)}"
    # if an unchanged guest is lost, an unknown other guest is at fault, so all are refused
    unmanaged = {f"vm/{name}.yml" if name in shall else "": [f"vm/{name}.yml: {why}"] for name in lost}
    return {**out, **(twins or unmanaged)}


def _error_lines(name: str, message: str) -> list[str]:
    """The error lines, with the name of the definition in place of the temporary file."""
    lines = [line.rpartition(f"/vm/{name}.conf: ")[2] for line in message.split("\n")]
    return [f"vm/{name}.yml: {line.removeprefix('section top, ')}" for line in lines]


def _twins(vms: list[Any], had: Mapping[str, Any]) -> dict[str, list[str]]:
    """Refuse a guest that newly gets another guest's UUID, MAC address or display.

    had: the guests that are managed now. An existing duplicate UUID is allowed, because a licence may need it.
    """
    new = {vm.name: _own(vm).keys() - (_own(had[vm.name]) if vm.name in had else {}) for vm in vms}
    out = {}
    holders: dict[str, str] = {}
    for vm in sorted(vms, key=lambda vm: bool(new[vm.name])):
        for same, (key, value) in _own(vm).items():
            other = holders.setdefault(same, vm.name)
            if other != vm.name and same in new[vm.name]:
                wanted = f"{OWN[key]} of its own, not that of {other}"
                out[f"vm/{vm.name}.yml"] = [f"vm/{vm.name}.yml: key {key}, value {value!r}: expected {wanted}"]
                break  # the addresses may follow from the identity
    return out


def _own(vm: Any) -> dict[str, tuple[str, str]]:
    """What must be unique because any two guests may share a node, each with the key and value that set it."""
    try:
        from kisscluster.act.hardware import identity
    except ImportError:
        # its place in older releases
        from kisscluster.act.qemu import identity  # type: ignore[import-not-found, no-redef]
    source = getattr(vm, "identity", "") or vm.name
    display = re.fullmatch(r"[^:,]*(:\d+)(,.*)?", vm.vnc)
    displays = {f"display {display[1]}": ("vnc", vm.vnc)} if display else {}
    return {identity(source): ("identity", source), **{mac: ("mac", mac) for mac in vm.mac}, **displays}


def news(lines: list[str], reported: list[str]) -> list[str]:
    """The lines, except those about a key or a whole file for which an error is reported already."""
    known = {_about(line) for line in reported}
    return [line for line in lines if not {_about(line), (_about(line)[0], "")} & known]


def _about(line: str) -> tuple[str, str]:
    """The file and the key that an error line concerns."""
    found = re.match(r"(.+?\.yml): (?:key (\w+))?", line)
    return (found[1], found[2] or "") if found else (line, "")


def at_its_file(line: str, common: Mapping[str, Collection[str]]) -> str:
    """Name defaults.yml in an error if the key comes from there. common: each guest's keys from defaults.yml."""
    found = re.match(r"vm/(.+)\.yml(: key (\w+)\b.*)", line, re.S)
    return f"defaults.yml{found[2]}" if found and found[3] in common.get(found[1], ()) else line

"""The definition that is saved with a backup: how kc-backup writes it, and which keys a restore accepts.

Anyone with access to the store can edit this text. So only the keys that kc-backup writes are accepted, and each is
checked. None of them names a file, a volume group, another guest or a QEMU option.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from kisscluster.backup.store.label import Label
from kisscluster.base.config import VM, Vm, derived_mac
from kisscluster.base.config_keys import specification
from kisscluster.base.config_parser import parse
from kisscluster.base.config_text import mistake
from kisscluster.base.definition_text import ABSENT, SIZES, are_disks, disks_text, size_of, yaml_value
from kisscluster.base.definition_yaml import parse_untrusted
from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, FIRMWARE_VOLUME, identity

IMAGES = {extra.image_key: volume for volume, extra in EXTRA_VOLUMES.items()}  # only their presence counts
NAMES = ("import", *IMAGES)
TAKEN = tuple(key for key, entry in VM.items() if entry.from_backup)
DISPLAY = re.compile(r"socket|(127\.0\.0\.1|localhost|\[::1\]):\d{1,5}")  # no port on a network, no QEMU options
NOT_FROZEN = "# The guest was running, and its file systems were not frozen."
MIB = 1 << 20
SMALL = 8 * MIB  # bytes of a firmware or TPM volume


class Saved(NamedTuple):
    """A parsed definition. `file`: for messages; `when`: the time of the backup; `raw`: the values as typed."""

    file: str
    vm: str
    when: str
    raw: dict[str, str | list[str]]
    sizes: tuple[int, ...]  # of its disks, in bytes; 0 for an absent one
    label: Label | None = None
    unfrozen: bool = False

    @property
    def skipped(self) -> list[int]:
        """The disks that were left out of the backup."""
        numbers = _list(self.raw.get("backup_skip", []))
        return [number for number in self.disks if str(number) in numbers]

    @property
    def disks(self) -> list[int]:
        return [number for number, size in enumerate(self.sizes) if size]

    @property
    def planned(self) -> dict[int, int]:
        """The minimum size of each image, by volume number."""
        # a DRBD disk is a few KiB smaller than its definition
        disks = {number: self.sizes[number] - MIB + 1 for number in self.disks if number not in self.skipped}
        return disks | {volume: 1 for key, volume in IMAGES.items() if key in self.raw}

    @property
    def max_sizes(self) -> dict[int, int]:
        return {volume: self.sizes[volume] if volume < len(self.sizes) else SMALL for volume in self.planned}

    @property
    def identity(self) -> str:
        """The guest's original name or UUID, which survives renames."""
        return str(self.raw.get("identity") or self.vm)

    @property
    def uuid(self) -> str:
        return identity(self.identity)

    @property
    def needs_approval(self) -> list[str]:
        """The refused keys without which the guest would be another machine."""
        refused = {key: text for key, text in self.refused.items() if key in VM and VM[key].is_hardware}
        return [key for key, text in refused.items() if text and text != str(Vm._field_defaults.get(key))]

    @property
    def refused(self) -> dict[str, str | list[str]]:
        accepted = {*TAKEN, *NAMES, "disks"}
        if not self._has_safe_vnc:
            accepted.discard("vnc")
        return {key: text for key, text in self.raw.items() if key not in accepted}

    @property
    def _has_safe_vnc(self) -> bool:
        return bool(DISPLAY.fullmatch(str(self.raw.get("vnc"))))

    def in_effect(self, keys: Collection[str]) -> dict[str, Any]:
        """The checked values of these keys, as far as they are known.

        Older releases leave out a default, but every release writes `hardware`. Without it, the file is handwritten.
        """
        defaults = {key: Vm._field_defaults[key] for key in keys if "hardware" in self.raw}
        return defaults | self._replace(raw={key: self.raw[key] for key in keys if key in self.raw}).values()

    def values(self) -> dict[str, Any]:
        """Return the accepted keys. Raise Failure with one line for each wrong value."""
        keys = {key: VM[key] for key in TAKEN if key in self.raw and key not in self.refused}
        text = "".join(f"{key} = {_as_conf(self.raw[key])}\n" for key in keys)
        found, mistakes = parse(self.file, text.encode(), specification(keys), keys)
        if mistakes:
            raise Failure(Exit.CONFIG, "\n".join(mistakes))
        # A refused `vnc` becomes a socket, so that the guest keeps its graphics card
        return {key: found[key] for key in keys} | ({"vnc": "socket"} if self.refused.get("vnc") else {})


def for_backup(
    vm: Vm,
    when: str,
    place: str,
    sizes: Sequence[int],
    files: dict[str, list[str]],
    pool: object = None,
    remarks: Sequence[str] = (),
) -> str:
    """Write the definition from which kc-configure can create the guest again.

    `files`: the images by key; `place`: their folder, or "" in an archive.
    Defaults are written too, because the defaults.yml of the pair that restores may say otherwise.
    """
    values: dict[str, object] = {}
    for key in VM:
        value = getattr(vm, key)
        if value not in ("", (), None):
            values[key] = list(value) if isinstance(value, tuple) else _number(value)
    if vm.mac == tuple(derived_mac(vm.identity or vm.name, index) for index in range(len(vm.mac))):
        del values["mac"]
    values["disks"] = disks_text(sizes)
    lines = [f"# {vm.name}, as it was at {when}. To have it back: kc-restore(8)", *remarks]
    lines += [f"{key}: {yaml_value(value)}" for key, value in values.items()]
    if pool:  # the only key that the guest configuration lacks
        lines.append(f"pool: {yaml_value(pool)}")
    if not place:
        lines.append("# these names are relative to the folder of the unpacked archive")
    for key, names in files.items():
        if paths := [f"{place}/{name}" if place and name != ABSENT else name for name in names]:
            lines.append(f"{key}: {yaml_value(paths if key == 'import' else paths[0])}")
    return "".join(f"{line}\n" for line in lines)


def read(file: str, vm: str, text: str) -> Saved:
    """Parse a guest's definition, which must have disks. reader.py has limited the size of the text."""
    saved = read_keys(file, vm, text)
    if saved.skipped == saved.disks or len(saved.sizes) > FIRMWARE_VOLUME:
        raise Failure(Exit.CONFIG, mistake(file, "", "disks", saved.raw.get("disks"), SIZES))
    return saved


def read_keys(file: str, vm: str, text: str) -> Saved:
    try:
        raw = parse_untrusted(text)
    except ValueError as error:
        raise Failure(Exit.CONFIG, f"{file}: {error}") from None
    when = re.search(r"^# .*, as it was at ([-0-9]+ [:0-9]+ [+-]\d{4})", text, re.M)
    sizes = tuple(map(size_of, _list(raw.get("disks", []))))
    if not are_disks(_list(raw.get("disks", []))):
        raise Failure(Exit.CONFIG, mistake(file, "", "disks", raw["disks"], SIZES))
    moment = when[1] if when else "the moment of its backup"
    return Saved(file, vm, moment, raw, sizes, Label.find(text), NOT_FROZEN in text)


def _list(value: str | list[str]) -> list[str]:
    if isinstance(value, list):
        return value
    return [value] if value else []


def _as_conf(value: str | list[str]) -> str:
    """Quote a value for configobj, which has no escape for quotes."""
    items = [re.sub(r"[\r\n]", " ", item) for item in _list(value)]
    quotes = [next((quote for quote in "\"'" if quote not in item), "") for item in items]
    return ", ".join(f"{quote}{item}{quote}" for quote, item in zip(quotes, items, strict=True)) or '""'


def as_conf(saved: Saved, node: str) -> str:
    """Build the guest configuration for a boot test on `node`."""
    texts = {key: _texts(value) for key, value in (saved.values() | {"node": node}).items()}
    return "".join(f"{key} = {_as_conf(text)}\n" for key, text in texts.items())


def _texts(value: object) -> str | list[str]:
    return [str(one) for one in value] if isinstance(value, list) else str(value)


def definition(saved: Saved, origin: str, node: str, nodes: Sequence[str], second: bool) -> str:
    """Build the definition of a guest that a restore creates. `node`: its home node if the old one is unknown.

    `second`: the guest is a clone, and gets its own MAC address and identity.
    """
    values = saved.values()
    if values.get("node") not in nodes:
        values["node"] = node
    if second:
        values.pop("mac", None)
        values.pop("identity", None)
    else:  # kc-configure would give a new guest under a used name another UUID
        values.setdefault("identity", saved.vm)
    return _render(saved, origin, values)


def defaults(saved: Saved, origin: str, nodes: Sequence[str]) -> str:
    values = {key: value for key, value in saved.values().items() if key != "node" or value in nodes}
    return _render(saved, origin, values)


def _render(saved: Saved, origin: str, values: dict[str, Any]) -> str:
    disks = {"disks": disks_text(saved.sizes)} if saved.sizes else {}
    lines = [f"# Made by kc-restore of {_comment(origin)}"]
    lines += [f"{key}: {yaml_value(_number(value))}" for key, value in (values | disks).items()]
    if saved.refused:
        lines.append("# These keys of the backup were not accepted, because the store is not trusted:")
        lines += [f"#   {_comment(key)}: {_comment(yaml_value(value))}" for key, value in saved.refused.items()]
    return "".join(f"{line}\n" for line in lines)


def _number(value: object) -> object:
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _comment(text: str) -> str:
    return " ".join("".join(char if char.isprintable() else " " for char in text).split())

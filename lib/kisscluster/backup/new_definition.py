"""The definition of a guest that a restore creates."""

import glob
import os
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

from kisscluster.backup.store import saved_definition
from kisscluster.backup.store.saved_definition import NAMES, Saved
from kisscluster.backup.store.writer import DEFAULTS
from kisscluster.base.atomic_write import store
from kisscluster.base.cli import Call
from kisscluster.base.config import CREATION_KEYS, Config
from kisscluster.base.definition_text import NUMBERS, POOL, yaml_value
from kisscluster.base.definition_yaml import read_keys, read_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor.hardware import identity

OF_CREATION = (*NAMES, "iso", "was")  # they name files and guests that are gone
WITH_VALUE = re.compile(rf"^(?:{'|'.join(OF_CREATION)}) *:.*\n(?:(?:#.*\n|\r?\n)*[ \t\]}}-].*\n)*", re.M)


def is_retired(file: str) -> bool:
    return read_keys(file).get("state") == "absent"


def wider_retention(keep: int, periods: Sequence[str], own_keep: int, own_periods: Sequence[str]) -> dict[str, object]:
    """The keys that keep all that the old pair kept. From an untrusted store, they may only keep more."""

    def counts(periods: Sequence[str]) -> dict[str, int]:
        return dict(sorted((unit, int(count)) for count, unit in map(str.split, periods) if int(count)))

    out: dict[str, object] = {"backups": keep} if keep > own_keep else {}
    if (both := counts([*periods, *own_periods])) != counts(own_periods):
        out["backup_keep"] = [f"{count} {unit}" for unit, count in both.items()]
    return out


class NewDefinition:
    def __init__(self, config: Config, name: str, saved: Saved, is_clone: bool) -> None:
        self.config, self.name, self.saved, self.is_clone = config, name, saved, is_clone
        self.file, self.defaults = f"{config.definitions}/vm/{name}.yml", f"{config.definitions}/defaults.yml"

    @property
    def exists(self) -> bool:
        return os.path.exists(self.file) and not is_retired(self.file)

    def own_keys(self) -> dict[str, object]:
        return {**read_keys(self.defaults), **(read_keys(self.file) if self.exists else {})}

    def retired_retention(self) -> dict[str, object]:
        """The pair's own file is trusted. Without these keys, the next night would delete what they have kept."""
        keys = read_keys(self.file) if is_retired(self.file) else {}
        return {key: keys[key] for key in ("backups", "backup_keep") if key in keys}

    def lacking(self) -> list[str]:
        """The keys that the guest had, and that only a person may give back to it."""
        own = self.own_keys()
        return [key for key in self.saved.needs_approval if own.get(key, "socket") == "socket"]

    def left_disks(self) -> str:
        """Describe the disks that kc-configure would take for this guest's, or return "" if it creates new ones."""
        if is_retired(self.file) and not read_keys(self.file).get("remove_disks"):
            return f"{self.name} was retired, and its disks were kept"
        firsts = {}
        for name, entry in read_keys(f"{self.config.definitions}/{NUMBERS}").items():
            with suppress(LookupError, TypeError):
                firsts[name] = str(entry["disks"][0]["path"])
        usual = os.path.join("/dev", str(self.own_keys().get("pool") or POOL), self.name)
        path = firsts.get(self.name, "" if usual in firsts.values() else usual)
        return f"{self.name} would get existing disks, such as {path}" if os.path.exists(path) else ""

    def check(self) -> None:
        self.saved.values()  # report a wrong value before the disks are read
        own = str(self.own_keys().get("identity") or "")
        if own and identity(own) != self.saved.uuid and not self.is_clone:
            why = f"key identity, value {own!r}: expected {self.saved.identity}, as in the backup"
            raise Failure(Exit.UNSAFE, f"{self.file}: {why}; or restore it under another name with --as")

    def text(self, origin: str, ignored: Collection[str] = ()) -> str:
        """The definition that the backup gives, without the `ignored` keys."""
        saved = self.saved._replace(raw={key: text for key, text in self.saved.raw.items() if key not in ignored})
        nodes = [node.name for node in self.config.nodes]
        return saved_definition.definition(saved, origin, self.config.me.name, nodes, self.is_clone)

    def write(self, call: Call, origin: str, defaults: str, retention: Mapping[str, object]) -> None:
        """`defaults`: those of the backup; only a pair without any definition gets them."""
        folder, was_retired = os.path.dirname(self.file), is_retired(self.file)
        if defaults and not (os.path.exists(self.defaults) or glob.glob(f"{glob.escape(folder)}/*")):
            self._write_defaults(call, origin, defaults)
        if not self.exists:
            given = retention.keys() - read_keys(self.defaults).keys()  # _adapt() sets them, so they are not refused
            _write(call, self.file, self.text(origin, given), [key for key in self.saved.refused if key not in given])
        self._adapt(call, retention, was_retired)

    def _write_defaults(self, call: Call, origin: str, defaults: str) -> None:
        """A saved definition is complete without them."""
        try:
            common = saved_definition.read_keys(f"{origin}/{DEFAULTS}", "", defaults)
            text = saved_definition.defaults(common, origin, [node.name for node in self.config.nodes])
        except Failure as failure:
            call.warn(f"defaults.yml is not restored: {failure}")
        else:
            _write(call, self.defaults, text, common.refused)

    def _adapt(self, call: Call, retention: Mapping[str, object], was_retired: bool) -> None:
        """An existing definition was written to create the guest from other sources. numbers.yml may be lost, too."""
        own, saved, common = self.own_keys(), self.saved.values(), read_keys(self.defaults)
        if not (old := read_text(self.file)) or not (stated := read_keys(self.file)):
            return  # kc-configure reports its error
        added = {key: saved[key] for key in CREATION_KEYS if key in saved}
        if not self.is_clone:
            added["identity"] = self.saved.identity
        added = {key: value for key, value in added.items() if key not in own}
        added |= {key: value for key, value in retention.items() if key not in (stated if was_retired else own)}
        added |= {key: [] for key in OF_CREATION if common.get(key)}
        dropped = [key for key in OF_CREATION if stated.get(key)]
        if dropped or any(key not in stated for key in added):
            text = WITH_VALUE.sub(lambda found: re.sub(r"(?m)^(?=.)", "# ", found[0]), old.rstrip() + "\n")
            text += "".join(f"{key}: {yaml_value(value)}\n" for key, value in added.items())
            store(self.file, text.encode())
        if dropped:
            call.log(
                f"{self.file}: the disks come from the backup, so these keys are now comments: {', '.join(dropped)}"
            )


def _write(call: Call, file: str, text: str, refused: Collection[str]) -> None:
    store(file, text.encode())
    if refused:
        call.warn(f"not accepted from the backup: {', '.join(refused)}; see the comment in {file}")

"""The guests' definitions, and the errors that can be found in them without a node."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kisscluster.base import definition_yaml
from kisscluster.base.config import BIOS, VM
from kisscluster.base.config_parser import no_such_key
from kisscluster.base.config_text import as_text
from kisscluster.base.definition_text import DEFAULTS, MIB, NUMBERS, SIZES, are_disks, is_absent, size_of, skip_mistake
from kisscluster.base.spellings import FORMATS, usual
from kisscluster.base.state import expected_name
from kisscluster.cluster.decide.start_order import MAX_GUESTS
from kisscluster.configure.decide import cloud_init, conf_text, reserved
from kisscluster.configure.decide.facts import Request
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, FIRMWARE_VOLUME, TPM_VOLUME

IMAGE_KEYS = ("import", *(extra.image_key for extra in EXTRA_VOLUMES.values()))
OWN_KEYS = ("state", "disks", "pool", "iso", "remove_disks", "was", *IMAGE_KEYS)  # beside those of vm/NAME.conf
NO_IMAGE = "none"  # in `import`: the place of a disk that gets no image
REQUIRED = ("node", "memory", "cpus", "bridge", "disks")
EXTRA_SIZE = 4 * MIB
OWN_FILE = "expected only in the file of the guest that is to be removed"
ABSOLUTE = "expected a file's absolute path on the home node"
OR_NO_IMAGE = f", or {NO_IMAGE} for a disk without an image, as in [{NO_IMAGE}, /srv/data.qcow2]"
IN_IMPORT = "it belongs in import, after the image, as in import: [/srv/images/debian.qcow2, {cloud_init: {}}]"
# a value of QEMU's -vnc; the display number is the port minus 5900
DISPLAY, FIRST_DISPLAY = re.compile(r"socket|none|(unix:/[^,]+|[^,\s]*:([0-5]?\d{1,4}))(,.+)?"), 5900


class Error(NamedTuple):
    file: str  # which is refused. Unless it is in vm/, no guest is changed
    line: str
    key: str = ""
    old_name: str = ""  # the guest without a definition that this file probably renames, although it lacks `was`


class Copy(NamedTuple):
    """A file that fills a new volume. An empty `format` has to be detected."""

    key: str
    volume: int
    file: str
    format: str
    named: bool = False  # the definition names the format
    is_seed: bool = False  # the disk is built for cloud-init, and `file` has its user data, if any


@dataclass
class Definition:
    name: str
    values: dict[Any, Any]
    inherited: set[str] = field(default_factory=set)  # the keys that come from defaults.yml
    doubts: dict[str, str] = field(default_factory=dict)  # probable mistakes, by key

    @property
    def file(self) -> str:
        return f"vm/{self.name}.yml"

    @property
    def absent(self) -> bool:
        return self.values.get("state") == "absent"

    @property
    def was(self) -> str:
        return str(self.values.get("was") or "")

    def listed(self, key: str) -> list[Any]:
        value = self.values.get(key)
        if isinstance(value, list):
            return value
        return [value] if value else []

    def wants(self, number: int) -> bool:
        """Does it ask for that extra volume?"""
        return self.values.get(EXTRA_VOLUMES[number].key) not in (None, "", BIOS, "no", False)

    @property
    def sizes(self) -> dict[int, int]:
        """Bytes by volume number."""
        disks = {number: size for number, size in enumerate(map(size_of, self.values["disks"])) if size}
        return disks | {number: EXTRA_SIZE for number in EXTRA_VOLUMES if self.wants(number)}

    @property
    def absent_disks(self) -> list[int]:
        return [number for number, entry in enumerate(self.listed("disks")) if is_absent(entry)]

    @property
    def bridges(self) -> list[str]:
        """The list may also be one text with commas."""
        return [entry.strip() for entry in ",".join(map(str, self.listed("bridge"))).split(",")]

    def path(self, number: int) -> str:
        """Where a new volume belongs."""
        pool = str(self.values["pool"])
        first = f"{pool}/{self.name}" if pool.startswith("/") else f"/dev/{pool}/{self.name}"
        if number in EXTRA_VOLUMES:
            return f"{first}.{EXTRA_VOLUMES[number].key}"
        return f"{first}.{number}" if number else first

    @property
    def seed_settings(self) -> dict[Any, Any]:
        """Those in the entry cloud_init of `import`."""
        given = (entry[cloud_init.KEY] for entry in self.listed("import") if cloud_init.is_entry(entry))
        return next((settings for settings in given if isinstance(settings, dict)), {})

    @property
    def copies(self) -> list[Copy]:
        """A guest can write an image's header to its raw disk, so a known ending counts more than the content."""
        out = []
        for volume, image in enumerate(self.listed("import")):
            if volume in self.absent_disks or image == NO_IMAGE:
                continue
            if cloud_init.is_entry(image):
                out.append(Copy("import", volume, self.seed_settings.get("user_data", ""), "raw", is_seed=True))
            elif isinstance(image, dict):
                out.append(Copy("import", volume, image["file"], image["format"], named=True))
            else:
                out.append(Copy("import", volume, image, "raw" if image.endswith(".raw") else ""))
        for volume, extra in EXTRA_VOLUMES.items():
            if file := self.values.get(extra.image_key):
                out.append(Copy(extra.image_key, volume, file, "qcow2" if file.endswith(".qcow2") else "raw"))
        return out

    @property
    def further_copies(self) -> list[Copy]:
        """Those that may fill a disk of an existing guest. cloud-init and defaults.yml are meant for new guests."""
        own = [] if "import" in self.inherited else self.copies
        return [copy for copy in own if 0 < copy.volume < FIRMWARE_VOLUME and not copy.is_seed]

    def error(self, text: str, key: str = "") -> Error:
        return Error(self.file, f"{self.file}: {text}", key)

    def at_source(self, error: Error) -> Error:
        """An error in an inherited value names defaults.yml, so that all guests share one line."""
        return error._replace(line=error.line.replace(self.file, DEFAULTS, 1)) if error.key in self.inherited else error

    def wrong(self, key: str, why: str, value: object = None) -> Error:
        """An error in a key. `value`: the part that is at fault, if not the whole."""
        return self.error(f"key {key}, value {self.values.get(key) if value is None else value!r}: {why}", key)

    def errors(self) -> list[Error]:
        if expected := expected_name(self.name):
            return [self.error(f"expected {expected}", "name")]
        known, out = [*VM, *OWN_KEYS], []
        for key in [str(key) for key in self.values if key not in known]:
            why = IN_IMPORT if key.replace("-", "_") == cloud_init.KEY else no_such_key(key, known)
            out.append(self.error(f"key {key}: {why}", key))
        if self.values.get("state", "present") not in ("present", "absent"):
            out.append(self.wrong("state", "expected present or absent"))
        elif self.absent and "state" in self.inherited:
            out.append(self.wrong("state", OWN_FILE))
        deletion = self.values.get("remove_disks", False)
        if not isinstance(deletion, int) or not 0 <= deletion < 10**6:
            out.append(self.wrong("remove_disks", "expected true or false, or the number that kc-configure asks for"))
        elif deletion and "remove_disks" in self.inherited:
            out.append(self.wrong("remove_disks", OWN_FILE))
        elif deletion and not self.absent:
            out.append(self.wrong("remove_disks", "expected only with state: absent"))
        if not self.absent:
            out += [*self._guest_errors(), *self._disk_errors(), *self._seed_errors()]
        return list(map(self.at_source, out))

    def _guest_errors(self) -> Iterator[Error]:
        if owner := reserved.by(self.name):
            yield self.error(reserved.refusal(self.name, owner))
        if missing := [key for key in REQUIRED if key not in self.values]:
            yield self.error(f"key{'s' if len(missing) > 1 else ''} {', '.join(missing)}: missing")
        for key in filter(self.values.__contains__, VM):
            if self.values[key] is None:
                yield self.error(f"key {key}: the value is missing: add one, or remove the line", key)
                continue
            try:
                conf_text.line(key, self.values[key])
            except ValueError as error:
                yield self.error(f"key {key}, value {error}", key)
        if self.values.get("vnc") and not DISPLAY.fullmatch(str(self.values["vnc"])):
            yield self.wrong("vnc", "expected no, socket, or an address such as 127.0.0.1:1")
        for key in ("mac", "backup_at"):
            if any(isinstance(one, int) for one in self.listed(key)):
                yield self.error(f"key {key}: YAML reads the value as a number: put it in quotes", key)

    def _seed_errors(self) -> Iterator[Error]:
        entries = self.listed("import")
        seeds = list(filter(cloud_init.is_entry, entries))
        if seeds and (len(seeds) > 1 or seeds[0] is entries[0] or entries[0] == NO_IMAGE):
            yield self.error("key cloud_init: expected it once in import, after the image that boots", "import")
        for entry in seeds:
            yield from (self.error(text, "import") for text in cloud_init.errors(entry))

    def _disk_errors(self) -> Iterator[Error]:
        images = [entry for entry in self.listed("import") if not cloud_init.is_entry(entry)]
        sizes = self.values.get("disks", ["1G"])
        skipped = [int(number) for number in re.findall(r"[0-9]{1,9}", str(self.values.get("backup_skip")))]
        unused = {number for number, entry in enumerate(self.listed("import")) if is_absent(entry)}
        if 0 in self.absent_disks:
            yield self.wrong("disks", "the first disk cannot be removed: expected its size")
        elif not isinstance(sizes, list) or not 0 < len(sizes) <= FIRMWARE_VOLUME or not are_disks(sizes):
            yield self.wrong("disks", f"expected {SIZES}, of at most {FIRMWARE_VOLUME} disks; absent removes one")
        elif not unused.issubset(self.absent_disks):
            yield self.wrong("import", f"expected absent only in the place of an absent disk, and else {NO_IMAGE}")
        elif len(images) > len(sizes):
            yield self.wrong("import", "expected no more entries than `disks` has")
        elif len(self.listed("import")) > len(sizes):
            yield self.wrong("disks", "expected a further disk of 1M for cloud_init")
        elif why := skip_mistake(skipped, [number for number, size in enumerate(sizes) if size_of(size)]):
            yield self.wrong("backup_skip", why)
        if not re.fullmatch(r"[A-Za-z0-9_.+-]+|/[\w/.+-]+", str(self.values["pool"])):
            yield self.wrong("pool", "expected a volume group, or a directory for files")
        files = [(key, self.values[key]) for key in ("iso", *IMAGE_KEYS[1:]) if self.values.get(key)]
        files += [("import", image) for image in images if not is_absent(image) and image != NO_IMAGE]
        for key, entry in files:
            file = entry.get("file", entry) if key == "import" and isinstance(entry, dict) else entry
            if found := re.match(r"(?:{')?(cloud.?init)(?:'|$)", str(file), re.I):
                yield self.wrong(key, "expected `cloud_init: {}`, with any settings in the braces", found[1])
            elif not isinstance(file, str) or not file.startswith("/") or not file.isprintable():
                yield self.wrong(key, ABSOLUTE + (OR_NO_IMAGE if key == "import" else ""), file)
            elif file != entry and (entry.keys() != {"file", "format"} or entry["format"] not in FORMATS):
                yield self.wrong(key, f"expected file and format, one of {', '.join(FORMATS)}", entry)
        for number, setting in ((FIRMWARE_VOLUME, "firmware: uefi or secureboot"), (TPM_VOLUME, "tpm: yes")):
            key = EXTRA_VOLUMES[number].image_key
            if self.values.get(key) and not (self.values.get("import") and self.wants(number)):
                yield self.wrong(key, f"expected only with import, and {setting}")


class Folder:
    """The definitions of a run. An unreadable file gives a definition without values, and an error."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self.errors: list[Error] = []
        self.all: dict[str, Definition] = {}
        paths = sorted({*request.files, *request.unreadable})
        self.numbers = self._read(NUMBERS)[0]
        self._read_guests([path for path in paths if path.startswith("vm/") and path.endswith(".yml")])
        likely = [path for path in paths if path.lower().endswith((".yaml", ".yml", ".conf", ".yml.txt"))]
        misnamed = [path for path in likely if path.startswith("vm/") and not path.endswith(".yml")]
        self.errors += [Error(path, f"{path}: expected a name that ends with .yml") for path in misnamed]
        if "vm" in request.unreadable:
            self.errors.append(Error("vm", f"{request.unreadable['vm']}: expected a folder with a file for each guest"))
        # without this warning, the defaults or a whole guest would be ignored silently
        ignored = [path for path in likely if "/" not in path and path not in (DEFAULTS, NUMBERS)]
        self.notes = [
            f"{path} is ignored: a guest belongs in vm/NAME.yml, and common settings in {DEFAULTS}" for path in ignored
        ]
        if asked := {f"vm/{name}.yml" for name in request.only}:
            self.errors = [error for error in self.errors if error.file in asked or not error.file.startswith("vm/")]
            self.errors += [Error(path, f"{path}: not found") for path in sorted(asked - {*paths})]
        unread = {error.file for error in self.errors}
        # the readable definitions that this run applies
        self.chosen = [one for one in self.all.values() if one.file not in unread and (not asked or one.file in asked)]

    def _read_guests(self, paths: list[str]) -> None:
        common, unsure = self._read(DEFAULTS)
        guests = 0
        for path in paths:
            own, doubts = self._read(path)
            values = usual({"pool": self.request.pool, **common, **own}, VM)
            inherited = common.keys() - own.keys()
            of_defaults = {key: why for key, why in unsure.items() if key.partition(".")[0] in inherited}
            doubts = {**_port_as_display(values), **of_defaults, **doubts}
            definition = Definition(path.removeprefix("vm/").removesuffix(".yml"), values, inherited, doubts)
            self.all[definition.name] = definition
            if not definition.absent:
                guests += 1
            if guests > MAX_GUESTS:
                self.errors = [Error("vm", f"vm: {len(paths)} definitions: expected at most {MAX_GUESTS} guests")]
                return

    def _read(self, path: str) -> tuple[dict[Any, Any], dict[str, str]]:
        why = self.request.unreadable.get(path)
        try:
            if not why:
                return definition_yaml.parse(as_text(self.request.files.get(path, "").encode("latin-1"), "strict"))
        except UnicodeDecodeError as error:
            line = error.object.count(b"\n", 0, error.start) + 1
            why = f"{path}: line {line}: expected UTF-8; from an older Windows: iconv -f CP1252 -t UTF-8"
        except ValueError as error:
            why = f"{path}: {error}"
        self.errors.append(Error(path, why))
        return {}, {}


def _port_as_display(values: dict[Any, Any]) -> dict[str, str]:
    vnc = str(values.get("vnc"))
    found = DISPLAY.fullmatch(vnc)
    number = int(found[2] or 0) if found else 0
    if number < FIRST_DISPLAY:
        return {}
    meant = vnc.replace(f":{number}", f":{number - FIRST_DISPLAY}", 1)
    return {"vnc": f"value {vnc!r}: its port is {number + FIRST_DISPLAY}: expected {meant} for port {number}"}

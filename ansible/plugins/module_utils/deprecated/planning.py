"""Validates the definitions and allocates each guest's port and minors. Reads no file and no clock."""

from __future__ import annotations

import copy
import re
import shlex
from collections.abc import Collection, Mapping
from contextlib import suppress
from itertools import chain, count, zip_longest
from typing import Any, NamedTuple

# the keys of kisscluster-vm(5), in the order in which they are written
KEYS = ("node", "memory", "cpus", "bridge", "mac", "order", "stop_timeout", "disk", "accel", "vnc", "clock", "extra",
        "watchdog", "identity", "nic", "hardware", "cpu", "firmware", "tpm", "backup", "backup_at", "backups",
        "freeze", "slot")
OWN = ("state", "disks", "pool", "import", "nvram", "tpm_state", "iso", "remove_disks", "was")
# volume numbers of kisscluster-vm(5) that are not disks, by the key that asks for them
OTHERS = {"firmware": 100, "tpm": 101}
OTHER_SIZE = 4 << 20
# keys that name a file to fill such a volume from, and the volume's key
FILES = {"nvram": "firmware", "tpm_state": "tpm"}
FORMATS = ("raw", "qcow2", "vmdk", "vdi", "vhdx", "vpc", "qed", "qcow")  # image formats of qemu-img(1)
# chosen when a guest is created, and kept even if the nodes change
CREATION_KEYS = ("hardware", "cpu")
SWITCHES = ("watchdog", "tpm", "freeze", "backup")  # yes or no; backup may also name a store
STATES = ("present", "absent")
NAME = re.compile(r"(?!minor-|fence-)[A-Za-z][A-Za-z0-9._-]{0,47}\Z")
RESERVED = ("all", "home", "none", "hold")
# DRBD's keywords: if one resource has such a name, drbdadm reads no resource at all
GRAMMAR = frozenset((
    "address after after-resync-target after-sb-0pri after-sb-1pri after-sb-2pri al-extents al-updates "
    "allow-two-primaries alternate-link-address always-asbp ask become-primary-on before-resync-source "
    "before-resync-target bwlimit c-delay-target c-fill-target c-max-rate c-min-rate c-plan-ahead "
    "cmd-timeout-long cmd-timeout-medium cmd-timeout-short common compression congestion-extents "
    "congestion-fill connect-int cpu-mask cram-hmac-alg csums-after-crash-only csums-alg data-integrity-alg "
    "degr-wfc-timeout device dialog-refresh disable-ip-verification disable-write-same discard-my-data "
    "discard-zeroes-if-aligned disk disk-barrier disk-drain disk-flushes disk-timeout fencing "
    "flexible-meta-disk floating global handlers include initial-split-brain inside ipv4 ipv6 ko-count "
    "local-io-error max-bio-bvecs max-buffers max-epoch-size md-flushes memlimit meta-disk minor net no "
    "no-disk-barrier no-disk-drain no-disk-flushes no-md-flushes no-tcp-cork on on-congestion on-io-error "
    "on-no-data-accessible options out-of-sync outdate-peer outdated-wfc-timeout outside ping-int "
    "ping-timeout plugin pri-lost pri-lost-after-sb pri-on-incon-degr protocol proxy rate rcvbuf-size "
    "read-balancing resource resync-after resync-rate rr-conflict rs-discard-granularity sci sdp "
    "shared-secret size skip sndbuf-size socket-check-timeout split-brain ssocks stacked-on-top-of "
    "stacked-timeouts startup syncer tcp-cork timeout udev-always-use-vnr unfence-peer unplug-watermark "
    "usage-count use-rle verify-alg volume wfc-timeout yes").split())
# names that lvm(8) reserves
LVM = re.compile(r"(pvmove|snapshot).*|.*_(cdata|cmeta|corig|cpool|cvol|imeta|iorig|mimage|mlog|pmspare|rimage|"
                 r"rmeta|tdata|tmeta|vdata|vorigin|wcorig).*")
# a value of QEMU's -vnc; the display number is the port minus 5900
DISPLAY = re.compile(r"socket|none|(unix:/[^,]+|[^,\s]*:([0-5]?\d{1,4}))(,.+)?")
FIRST_DISPLAY = 5900
UNITS = {"M": 1 << 20, "G": 1 << 30, "T": 1 << 40}
LAST_PORT = 65535

Values = Mapping[str, Any]
Seen = Mapping[str, Mapping[str, Any]]  # for each node its DRBD resources
Errors = dict[str, list[str]]  # error messages by file


class Mistakes(Exception):
    """Errors in the definitions, one per line. vms: the guest of each line, if it does not begin with the file."""

    def __init__(self, lines: Collection[str], vms: Collection[str] = ()) -> None:
        super().__init__("\n".join(lines))
        self.lines, self.vms = lines, vms

    def by_file(self) -> Errors:
        """The lines, grouped by the file that they concern."""
        out: Errors = {}
        for line, vm in zip_longest(self.lines, self.vms, fillvalue=""):
            found = re.match(r"vm/.+?\.yml(?=: )|[^:]*", line)
            out.setdefault(f"vm/{vm}.yml" if vm else found[0] if found else "", []).append(line)
        return out


class Plan(NamedTuple):
    """vms: the wanted guests. absent: those to remove. numbers: the new content of numbers.yml. notes: warnings."""

    vms: list[dict[str, Any]]
    absent: list[dict[str, Any]]
    numbers: dict[str, Any]
    notes: tuple[str, ...] = ()


def size_of(text: object) -> int | None:
    """Bytes of a size such as 512M, 20 GB or 2T; None for anything else."""
    found = re.fullmatch(r"([1-9][0-9]{0,8}) ?([MGT])(?:i?B)?", text, re.I) if isinstance(text, str) else None
    return int(found[1]) * UNITS[found[2].upper()] if found else None


def with_metadata(size: int) -> int:
    """Bytes a disk needs so that `size` remains after DRBD's meta-data (docs/dev/drbd.md, "Meta-data")."""
    blocks = size // (128 << 20) + size // (4 << 40) + 2
    whole = size + blocks * 4096 + (36 << 10)
    return -(-whole // (1 << 20)) * (1 << 20)


def conf_text(values: Values) -> str:
    """The text of vm/NAME.conf; raises ValueError for a value that it cannot hold."""
    chosen = {key: _yes_or_no(values[key]) if key in SWITCHES else values[key] for key in KEYS if key in values}
    text = "".join(f"{key} = {_written(value)}\n" for key, value in chosen.items())
    try:
        shlex.split(str(values.get("extra", "")))
    except ValueError:
        raise ValueError(f"{values['extra']!r}: expected QEMU arguments as typed in a shell") from None
    return text


def _written(value: object) -> str:
    if isinstance(value, list):
        return ", ".join(_quoted(item) for item in value) + ("," if len(value) < 2 else "")
    return _quoted(value)


def _yes_or_no(value: object) -> object:
    """YAML has turned yes and no into booleans."""
    return ("no", "yes")[value] if isinstance(value, bool) else value


def _quoted(value: object) -> str:
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        raise ValueError(f"{value!r}: expected a text or a number; put it in quotes")
    text = str(value)
    if not re.sub(r"[\n\t]", "", text).isprintable() or ("'''" in text and '"""' in text):
        raise ValueError(f"{value!r}: expected printable characters, and plain spaces")
    if text and not re.search(r"[\"',#\n]", text) and text == text.strip():
        return text
    if "\n" in text or ('"' in text and "'" in text):
        return f"'''{text}'''" if '"""' in text else f'"""{text}"""'
    return f"'{text}'" if '"' in text else f'"{text}"'


def shown(newest: int) -> set[int]:
    """The values of `hardware` that a node supports, given its newest. From 3 on, odd values need QEMU 10."""
    return {number for number in range(1, newest + 1) if number < 3 or number % 2 == 0 or newest % 2}


def at_birth(machines: list[Values]) -> dict[str, Any]:
    """A new guest's settings: the newest common hardware, and the best common CPU level if the processors differ.

    Empty if a node's KISScluster is too old to know these keys.
    """
    if not machines or not all(machines):
        return {}
    out = {"hardware": max(set.intersection(*(shown(machine["hardware"]) for machine in machines)))}
    kinds = {machine["processor"] for machine in machines}
    makers = {kind.rpartition(", ")[2].split(" ")[0] for kind in kinds}
    level = min(machine["level"] for machine in machines)  # `plain` comes first
    return {**out, "cpu": level} if len(kinds) > 1 and len(makers) == 1 and level != "plain" else out


def planned(
    files: Mapping[str, Values],
    numbers: Mapping[str, Any],
    seen: Seen,
    first_port: int,
    first_minor: int,
    birth: Values | None = None,
    there: Mapping[str, Values] | None = None,
    others: Mapping[str, Values] | None = None,
) -> Plan:
    """The plan for these definitions; raises Mistakes.

    files: the definitions by guest. numbers: earlier allocations. seen: each node's DRBD resources.
    A number is never changed or reused, not even that of a removed guest or of a foreign resource.
    If `seen` has only one node, the peer is away: new guests and new disks wait, and get no numbers.
    birth: the default hardware and CPU of a new guest.
    there: the hardware and CPU of guests that a node already has. They are kept even if numbers.yml is lost.
    others: definitions that are left out; these guests stay unchanged.
    """
    if mistakes := wrong(files, numbers) or _not_free(files, others or {}, numbers, seen) \
            or _twins(files, others or {}, numbers, seen) or _reused(files, numbers):
        raise Mistakes(mistakes)
    known = copy.deepcopy(dict(numbers))
    former = _rename(files, known, seen, others or {}) if len(seen) > 1 else {}
    seen = {node: {former.get(name, name): found for name, found in made.items()} for node, made in seen.items()}
    _adopt(files, known, seen)
    made = _made(seen)
    _unique(files, known, made)
    wanted = _wanted(files)
    if lacking := [line for name in wanted
                   for line in _lacking(name, files[name], known.get(name, {"disks": []}), made.get(name, 0))]:
        raise Mistakes(lacking)
    alone = len(seen) == 1
    files = _existing_only(files, made, seen) if alone else files
    present = [name for name in wanted if made.get(name) or not alone]
    free = _Free(known, seen, first_port, first_minor)
    for name in present:
        if name in (there or {}):
            known.setdefault(name, {"disks": []})
            known[name] = {**(there or {})[name], **known[name]}
        elif name not in known:
            known[name] = {**(birth or {}), "disks": []}
        _allocate(name, files[name], known[name], free)
    notes = [note for name in present for note in _images(name, files[name], known[name], name in (there or {}))]
    absent = [name for name in sorted(files) if name not in wanted]
    gone = [_gone(name, files[name], known.get(name, {})) for name in absent]
    notes += [f"vm/{name}.yml: key remove_disks: left to kc-configure, which has deleted a guest of that name before"
              for name in absent if files[name].get("remove_disks") and "deletion" in known.get(name, {})]
    was = {name: old for old, name in former.items()}
    return Plan([{**_vm(name, files[name], known[name]), "was": was.get(name, "")} for name in present], gone, known,
                tuple(notes))


def sifted(files: Mapping[str, Values], numbers: Mapping[str, Any], seen: Seen, first_port: int, first_minor: int,
           birth: Values, there: Mapping[str, Values], others: Mapping[str, Values]) -> tuple[Plan, Errors]:
    """The plan for the valid definitions, and the errors of the others. Arguments as for planned()."""
    files, others = dict(files), dict(others)
    mistakes: Errors = {}
    while True:
        try:
            return planned(files, numbers, seen, first_port, first_minor, birth, there, others), mistakes
        except Mistakes as found:
            for file, lines in found.by_file().items():
                mistakes.setdefault(file, []).extend(lines)
        bad = [name for name in files if f"vm/{name}.yml" in mistakes]
        if not bad or not all(file.startswith("vm/") for file in mistakes):
            return Plan([], [], dict(numbers)), mistakes
        others.update({name: files.pop(name) for name in bad})


def _not_free(files: Mapping[str, Values], others: Mapping[str, Values], numbers: Mapping[str, Any], seen: Seen
              ) -> list[str]:
    """Refuse a name whose guest is still being renamed: the new guest would be mistaken for the old one."""
    waits = {}
    for name, values in [*others.items(), *files.items()]:
        old, record = values.get("was", ""), numbers.get(name, {})
        begun = record.get("was") == old
        half = any(old in made and _alike(made[old], record) for made in seen.values()) if begun else name in others
        if old and half:
            waits[old] = name
    return [f"vm/{old}.yml: this name is in use until the guest is renamed to {name} by vm/{name}.yml"
            for old, name in waits.items() if old in files]


def _twins(files: Mapping[str, Values], others: Collection[str], numbers: Mapping[str, Any], seen: Seen) -> list[str]:
    """Refuse a new name that differs from another only in case: that typo would create an empty guest."""
    spelt: dict[str, list[str]] = {}
    for name in (*files, *others):
        spelt.setdefault(name.lower(), []).append(name)
    return [f"vm/{name}.yml: there is vm/{other}.yml, too: expected names that differ in more than case"
            for name in _wanted(files) if name not in numbers and not _has(seen, name)
            for other in spelt[name.lower()] if other != name]


def _reused(files: Mapping[str, Values], numbers: Mapping[str, Any]) -> list[str]:
    """Refuse a new guest that would inherit the UUID, and so the backups, of one that 0.5 or later has deleted."""
    return [f"vm/{name}.yml: kc-configure has deleted an earlier {name}: create this guest with kc-configure, too"
            for name in _wanted(files) if str(numbers.get(name, {}).get("deletion")).endswith("open")]


def _images(name: str, values: Values, record: dict[str, Any], there: bool) -> list[str]:
    """Only a new guest is filled from an image. Warn once if `import` is added or changed later."""
    images = listed(values.get("import"))
    had = record.get("import", [])
    if images:
        record["import"] = images
    if there and images and images != had:
        return [f"vm/{name}.yml: key import, value {values['import']!r}: ignored, because {name} already has its disks"]
    return []


def wrong(files: Mapping[str, Values], numbers: Mapping[str, Any]) -> list[str]:
    """The errors that can be found without a node."""
    out = [line for name in sorted(files) for line in _file_errors(name, files[name])]
    return out + [line for name, record in sorted(numbers.items(), key=str) for line in _number_errors(name, record)]


def texts(files: Mapping[str, Values]) -> dict[str, str]:
    """vm/NAME.conf of each wanted guest whose values can be written, so that a node can validate it."""
    out = {}
    for name in _wanted(files):
        with suppress(ValueError):
            out[name] = conf_text(files[name])
    return out


def unlikely(values: Values) -> dict[str, str]:
    """Warnings, by key, about values that QEMU accepts but that are probably mistakes."""
    found = DISPLAY.fullmatch(str(values.get("vnc") or ""))
    number = int(found[2] or 0) if found else 0
    if number < FIRST_DISPLAY:
        return {}
    meant = str(values["vnc"]).replace(f":{number}", f":{number - FIRST_DISPLAY}", 1)
    hint = f"its port is {number + FIRST_DISPLAY}: expected {meant} for port {number}"
    return {"vnc": f"value {values['vnc']!r}: {hint}"}


def _rename(files: Mapping[str, Values], known: dict[str, Any], seen: Seen, others: Collection[str]) -> dict[str, str]:
    """Apply the key `was`, and return the new guest name for each old resource name.

    `known` records the rename, so that an interrupted run can be finished, or undone by renaming the file back.
    """
    mistakes = []
    defined, former = {*files, *others}, {record.get("was") for record in known.values()}
    for name, record in list(known.items()):
        old = record.get("was", "")
        if name not in defined and old in files and old not in known and not _has(seen, name):
            of_rename = (("was", old), ("identity", old))
            known[old] = {key: value for key, value in known.pop(name).items() if (key, value) not in of_rename}
    for name in _wanted(files):
        old, where = str(files[name].get("was") or ""), f"vm/{name}.yml: key was, value {files[name].get('was')!r}"
        if not old or known.get(name, {}).get("was") == old:
            continue
        if old in files:
            mistakes.append(f"{where}: vm/{old}.yml still exists: rename the file with git mv")
        elif name in known or _has(seen, name):
            mistakes.append(f"{where}: there is, or was, another guest {name}: expected a name that was never used")
        elif old not in known and (not _has(seen, old) or old in former):
            mistakes.append(f"{where}: no guest of that name is known")
        else:
            record = known.pop(old, None) or next(made[old] for made in seen.values() if old in made)
            known[name] = {**copy.deepcopy(dict(record)), "identity": record.get("identity", old), "was": old}
            former.add(old)
    if mistakes:
        raise Mistakes(mistakes)
    now = {record["was"]: name for name, record in known.items() if "was" in record and name in files}
    made = [(old, found) for resources in seen.values() for old, found in resources.items() if old in now]
    return {old: now[old] for old, found in made if _alike(found, known[now[old]])}


def _has(seen: Seen, name: str) -> bool:
    return any(name in made for made in seen.values())


def _alike(one: Values, other: Values) -> bool:
    """Do both records describe the same disks? One of them may have additional disks."""
    common = min(len(one["disks"]), len(other["disks"]))
    others = all(one[key] == other[key] for key in OTHERS if key in one and key in other)
    return bool(one["port"] == other["port"] and one["disks"][:common] == other["disks"][:common] and others)


def every(record: Values) -> list[dict[str, Any]]:
    """All volumes of a guest: its disks, firmware variables and TPM state."""
    return [*record.get("disks", []), *(record[key] for key in OTHERS if key in record)]


def _gone(name: str, values: Values, numbers: Values) -> dict[str, Any]:
    """After a `deletion`, only the nodes' register shows for which guest of that name `remove_disks` was written."""
    removes = bool(values.get("remove_disks")) and "deletion" not in numbers
    return {"name": name, "remove_disks": removes, "disks": every(numbers)}


def _vm(name: str, values: Values, numbers: Values) -> dict[str, Any]:
    """The wanted state of one guest. Disks that wait for the peer have numbers but no size, and are left out."""
    disks = [{"volume": volume, "minor": disk["minor"], "path": disk["path"], "size": size_of(size),
              "whole": with_metadata(size_of(size) or 0)}
             for volume, (disk, size) in enumerate(zip(numbers["disks"], values["disks"], strict=False))]
    disks += [{"volume": volume, **numbers[key], "size": OTHER_SIZE, "whole": with_metadata(OTHER_SIZE)}
              for key, volume in OTHERS.items() if key in numbers]
    conf = {**{key: numbers[key] for key in ("identity", *CREATION_KEYS) if key in numbers}, **values}
    if values.get("accel") == "tcg" and "cpu" not in values:
        conf.pop("cpu", None)  # the nodes' CPU level does not apply to emulation
    return {"name": name, "node": values["node"], "text": conf_text(conf), "renamed": "was" in numbers,
            "port": numbers["port"], "disks": disks, "sizes": values["disks"], "pool": values["pool"],
            "asks": {key: listed(conf[key]) if key == "bridge" else conf[key]
                     for key in ("bridge", *CREATION_KEYS, *OTHERS) if key in conf},
            "copies": _copies(values), "iso": values.get("iso", "")}


def _copies(values: Values) -> list[dict[str, Any]]:
    """The files that fill a new guest's volumes. `format` is empty if qemu-img has to detect it.

    `named`: the definition names the format.
    """
    images = [{"key": "import", "volume": volume,
               **({**image, "named": True} if isinstance(image, dict) else {"file": image})}
              for volume, image in enumerate(listed(values.get("import")))]
    images += [{"key": key, "volume": OTHERS[use], "file": values[key]}
               for key, use in FILES.items() if values.get(key)]
    return [{"format": _format(image["file"], image["volume"]), **image} for image in images]


def _format(file: str, volume: int) -> str:
    """Avoid detection: a guest can write a header to its raw disk that refers to any file on the node."""
    if volume in OTHERS.values():
        return "qcow2" if file.endswith(".qcow2") else "raw"
    return "raw" if file.endswith(".raw") else ""


def listed(value: object) -> list[Any]:
    return value if isinstance(value, list) else [value] if value else []


def _file_errors(name: str, values: Values) -> list[str]:
    """The errors in one definition that can be found without a node."""
    where = f"vm/{name}.yml"
    if not NAME.match(name) or name in RESERVED:
        return [f"{where}: expected another name: 1 to 48 letters, digits, hyphens, dots or underscores, the first a "
                f"letter, and none of {', '.join(RESERVED)}, minor-..., fence-..."]
    unknown = [key for key in values if key not in KEYS and key not in OWN]
    out = [f"{where}: key {key}: no such key; known are {', '.join(sorted(KEYS + OWN))}" for key in unknown]
    if values.get("state", "present") not in STATES:
        out.append(f"{where}: key state, value {values['state']!r}: expected {' or '.join(STATES)}")
    if not isinstance(values.get("remove_disks", False), bool):
        out.append(f"{where}: key remove_disks, value {values['remove_disks']!r}: expected true or false")
    if values.get("state") == "absent":
        return out
    for why, taken in (("DRBD", name in GRAMMAR), ("LVM", LVM.fullmatch(name))):
        if taken:
            out.append(f"{where}: expected another name: {name} is reserved by {why}")
    if values.get("remove_disks"):
        out.append(f"{where}: key remove_disks, value {values['remove_disks']}: expected only with state: absent")
    missing = [key for key in ("node", "memory", "cpus", "bridge", "disks") if key not in values]
    return out + [f"{where}: key {key}: missing" for key in missing] + _value_errors(where, values)


def _number_errors(name: object, record: object) -> list[str]:
    """The errors in one guest's entry of numbers.yml, which was edited or merged by hand."""
    where, remedy = f"numbers.yml: {name}", "restore the file from git, or delete this entry"
    if not isinstance(name, str) or not isinstance(record, dict):
        return [f"{where}: expected the name of a guest with its port and its disks: {remedy}"]

    def is_disk(disk: object) -> bool:
        return isinstance(disk, dict) and type(disk.get("minor")) is int and isinstance(disk.get("path"), str)

    disks = record.get("disks")
    good = {"port": type(record.get("port")) is int, "disks": isinstance(disks, list) and all(map(is_disk, disks))}
    good |= {key: is_disk(record[key]) for key in OTHERS if key in record}
    good |= {key: isinstance(record[key], str) for key in ("was", "identity") if key in record}
    return [f"{where}: key {key}, {f'value {record[key]!r}' if key in record else 'missing'}: {remedy}"
            for key, valid in good.items() if not valid]


def _wanted(files: Mapping[str, Values]) -> list[str]:
    """The names of the guests with `state: present`."""
    return [name for name in sorted(files) if files[name].get("state", "present") == "present"]


def _value_errors(where: str, values: Values) -> list[str]:
    out = []
    for key in KEYS:
        try:
            conf_text({key: values[key]} if key in values else {})
        except ValueError as error:
            out.append(f"{where}: key {key}, value {error}")
    sizes = values.get("disks", ["1G"])
    if not isinstance(sizes, list) or not sizes or not all(size_of(size) for size in sizes):
        out.append(f"{where}: key disks, value {sizes!r}: expected a list of sizes such as [20G] or [512M, 2T]")
    one = [(key, values.get(key) or "/") for key in ("iso", *FILES)]
    for key, entry in [*one, *(("import", image) for image in listed(values.get("import")))]:
        file = entry["file"] if key == "import" and isinstance(entry, dict) and "file" in entry else entry
        if not isinstance(file, str) or not file.startswith("/") or not file.isprintable():
            out.append(f"{where}: key {key}, value {file!r}: expected a file's absolute path on the home node")
        elif file != entry and (entry.keys() != {"file", "format"} or entry["format"] not in FORMATS):
            out.append(f"{where}: key {key}, value {entry!r}: expected file and format, one of {', '.join(FORMATS)}")
    if isinstance(sizes, list) and len(listed(values.get("import"))) > len(sizes):
        out.append(f"{where}: key import, value {values['import']!r}: expected no more images than disks")
    for key, asked in (("nvram", "firmware: uefi or secureboot"), ("tpm_state", "tpm: yes")):
        if values.get(key) and not (values.get("import") and _wants(values, FILES[key])):
            out.append(f"{where}: key {key}, value {values[key]!r}: expected only with import, and {asked}")
    if values.get("vnc") and not DISPLAY.fullmatch(str(values["vnc"])):
        out.append(f"{where}: key vnc, value {values['vnc']!r}: expected socket, or an address such as 127.0.0.1:1")
    for key in ("mac", "backup_at"):
        if any(isinstance(one, int) for one in listed(values.get(key))):
            out.append(f"{where}: key {key}: YAML reads the value as a number: put it in quotes")
    if not re.fullmatch(r"[A-Za-z0-9_.+-]+|/[\w/.+-]+", str(values.get("pool", "vg0"))):
        out.append(f"{where}: key pool, value {values['pool']!r}: expected a volume group, or a directory for files")
    return out


def _adopt(files: Mapping[str, Values], known: dict[str, Any], seen: Seen) -> None:
    """Keep the numbers that a node already uses, provided that all records of them agree."""
    mistakes = []
    for node, resources in seen.items():
        for name, found in resources.items():
            if name not in files:
                continue
            record = known.setdefault(name, copy.deepcopy(found))
            if not _alike(record, found):
                other = f"numbers.yml or the other node has {_describe(record)}"
                mistakes.append(f"vm/{name}.yml: {node} has {_describe(found)}; {other}")
            record["disks"] += copy.deepcopy(found["disks"][len(record["disks"]) :])
            record.update({key: found[key] for key in OTHERS if key in found})
    if mistakes:
        raise Mistakes(mistakes)


def _made(seen: Seen) -> dict[str, int]:
    """How many disks each resource has, on the node where it has the most."""
    made: dict[str, int] = {}
    for resources in seen.values():
        for name, found in resources.items():
            made[name] = max(made.get(name, 0), len(found["disks"]))
    return made


def _unique(files: Collection[str], known: Values, made: Mapping[str, int]) -> None:
    """Refuse duplicates: each node may have allocated the same number while alone, and git merges that silently."""
    holders: dict[str, str] = {}
    twice: dict[str, str] = {}
    for name in sorted(known, key=lambda name: (name not in made, name)):
        record = known[name]
        numbers = [f"minor {disk['minor']}" for disk in every(record)]
        for what in [f"port {record['port']}", *numbers, *(f"disk {disk['path']}" for disk in every(record))]:
            other = holders.setdefault(what, name)
            if other != name and name in files:
                down = f"on the node that has it, run drbdadm down {name} and remove /etc/drbd.d/{name}.res; then "
                twice.setdefault(name, f"numbers.yml: {other} and {name} both have {what}: "
                                       f"{down if name in made else ''}delete the entry of {name}, "
                                       "which then gets new numbers")
    if twice:
        raise Mistakes(twice.values(), twice)


def _existing_only(files: Mapping[str, Values], made: Mapping[str, int], seen: Seen) -> Mapping[str, Values]:
    """The definitions without the volumes that do not exist yet, even if an earlier run gave them numbers."""
    out = {name: {**values, "disks": values.get("disks", [])[: made.get(name, 0)]} for name, values in files.items()}
    for name, values in out.items():
        for key in OTHERS:
            if not any(key in resources.get(name, {}) for resources in seen.values()):
                values.pop(key, None)
    return out


def _wants(values: Values, key: str) -> bool:
    """Does a definition ask for that volume?"""
    return values.get(key) not in (None, "", "bios", "no", False)


def _lacking(name: str, values: Values, record: Values, made: int) -> list[str]:
    """Refuse a definition with fewer disks than before. Only the administrator knows whether unused ones are gone."""
    if len(values["disks"]) >= len(record["disks"]):
        return []
    error = f"vm/{name}.yml: key disks: the guest has {len(record['disks'])} disks, and a disk cannot be removed"
    gone = f"; if they were never created, or removed with an earlier {name}, delete the entry of {name} in numbers.yml"
    return [error + (gone if made < len(record["disks"]) else "")]


def _describe(record: Values) -> str:
    disks = ", ".join(f"minor {disk['minor']} {disk['path']}" for disk in record["disks"])
    return f"port {record['port']}, {disks}"


class _Free:
    """Allocates the lowest numbers that were never used."""

    def __init__(
        self, known: Values, seen: Seen, first_port: int, first_minor: int
    ) -> None:
        records = [*known.values(), *(found for resources in seen.values() for found in resources.values())]
        ports = {record["port"] for record in records if "port" in record}
        minors = {disk["minor"] for record in records for disk in every(record)}
        self.paths = {disk["path"] for record in records for disk in every(record)}
        self.first_port = first_port
        # generators, so that each number is handed out once
        self.ports = (port for port in range(first_port, LAST_PORT + 1) if port not in ports)
        self.minors = (minor for minor in range(first_minor, 1 << 20) if minor not in minors)

    def port(self, name: str) -> int:
        found = next(self.ports, 0)
        if not found:
            raise Mistakes([f"vm/{name}.yml: no port is free from {self.first_port} on"])
        return found

    def path(self, wanted: str) -> str:
        """A renamed guest's disk keeps its path, so a new guest with the old name needs a suffix."""
        found = next(path for path in chain([wanted], (f"{wanted}_{n}" for n in count(2))) if path not in self.paths)
        self.paths.add(found)
        return found


def _allocate(name: str, values: Values, record: dict[str, Any], free: _Free) -> None:
    """Allocate the numbers that this guest lacks. Disks are only ever added."""
    if "port" not in record:
        record["port"] = free.port(name)
    pool = str(values["pool"])
    folder = pool if pool.startswith("/") else f"/dev/{pool}"
    for volume in range(len(record["disks"]), len(values["disks"])):
        path = free.path(f"{folder}/{name}" + (f".{volume}" if volume else ""))
        record["disks"].append({"minor": next(free.minors), "path": path})
    for key in OTHERS:
        if _wants(values, key) and key not in record:
            record[key] = {"minor": next(free.minors), "path": free.path(f"{folder}/{name}.{key}")}

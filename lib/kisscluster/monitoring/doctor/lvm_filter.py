"""Check that LVM stays out of the guests' disks, and that the filter for this hides no other."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base.config_text import as_text
from kisscluster.base.problem import Problem, problem
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path

FILES = ("/etc/lvm/lvm.conf", "/etc/lvm/lvmlocal.conf")
KEYS = ("global_filter", "filter", "use_devicesfile", "devicesfile", "scan_lvs")
OURS = "r|^/dev/drbd|"
STRING, COMMENT = r""""(?:[^"\\]|\\.)*"|'[^']*'""", r"#.*$"


class Lvm(NamedTuple):
    global_filter: list[str]
    filter: list[str]
    has_devices_file: bool  # LVM then uses only the devices in it
    scans_volumes: bool
    own_file: str  # the file with the administrator's global_filter, if there is one


def rules(text: str, key: str) -> list[str]:
    """The strings of all settings with this key, in the syntax of lvm.conf."""
    values = re.findall(rf"(?m){COMMENT}|{STRING}|\b{key}\s*=\s*(\[(?:{STRING}|{COMMENT}|[\s,])*|{STRING})", text)
    found = re.findall(rf"(?m){COMMENT}|({STRING})", "\n".join(values))
    return [re.sub(r'\\([\\"])', r"\1", string[1:-1]) for string in found if string]


def is_installed() -> bool:
    return State(system_path("")).has("usr/sbin/lvmconfig")


def read_lvm(runner: Runner) -> Lvm | None:
    shown = runner.query("lvmconfig", "--typeconfig", "full", *(f"devices/{key}" for key in KEYS))
    if shown.status:
        return None
    own_file, text = "", shown.stdout
    for file in FILES:
        with suppress(OSError), open(system_path(file), "rb") as stream:
            if set(rules(as_text(stream.read()), "global_filter")) - {OURS}:
                own_file = file
    lists = set(State(system_path("/etc/lvm")).names("devices")) if "use_devicesfile=1" in text else set()
    has_list = not lists.isdisjoint(rules(text, "devicesfile"))
    return Lvm(rules(text, "global_filter"), rules(text, "filter"), has_list, "scan_lvs=1" in text, own_file)


def _verdict(patterns: Sequence[str], name: str) -> str:
    """`a` or `r` from the first rule that matches, or empty."""
    for rule in patterns:
        with suppress(re.error):
            if re.search(rule[2:-1], name):
                return rule[:1]
    return ""


def reads(lvm: Lvm, *names: str) -> bool:
    """Would LVM read the device with these names? One accepted name outweighs the rejected ones (lvm.conf(5))."""
    verdicts = [{_verdict(patterns, name) for name in names} for patterns in (lvm.global_filter, lvm.filter)]
    return not lvm.has_devices_file and all("a" in found or "r" not in found for found in verdicts)


def judge_lvm(me: str, lvm: Lvm, settings: Mapping[str, str]) -> Iterator[Problem]:
    """`settings` holds the options in DRBD's files."""
    devices = " ".join(value for key, value in settings.items() if key.endswith(" device"))
    minors = re.findall(r"minor (\d+)", devices) or ["10"]
    is_open = any(reads(lvm, f"/dev/drbd{n}", f"/dev/block/147:{n}", "/dev/drbd/by-res/VM/0") for n in minors)
    if is_open:
        yield problem("setup:lvm_rules" if lvm.own_file else "setup:lvm_open", me, file=lvm.own_file)
    elif lvm.own_file and lvm.global_filter == [OURS]:
        yield problem("setup:lvm_hidden", me, file=lvm.own_file)
    if lvm.scans_volumes and any(reads(lvm, disk) for key, disk in settings.items() if key.endswith(" disk")):
        yield problem("setup:lvm_scan", me)

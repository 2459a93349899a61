"""The names of backups: the guest, the time, and an ending that depends on the kind of store."""

import re
from datetime import datetime

from kisscluster.base import clock
from kisscluster.base.state import is_vm_name

TIME = "%Y-%m-%d_%H%M%S"
DATE = r"\d{4}-\d\d-\d\d_\d{6}"
ARCHIVE = ".tar.zst"
OF_PAIR = "_pair-"  # with a node's name, in place of a guest's: the saved pair
PLAIN = re.compile(r"\w[\w.-]*", re.ASCII)  # other names in a store are ignored
DATED = re.compile(rf"_({DATE})({re.escape(ARCHIVE)}|\.[0-9a-f]{{8,64}})?$")  # the digits: an ID of restic


def new_name(vm: str) -> str:
    return f"{vm}_{clock.format_time(clock.wall(), TIME)}"


def date(name: str) -> str:
    found = DATED.search(name)
    return found[1] if found else ""


def guest(name: str) -> str:
    return DATED.sub("", name)


def is_meant(typed: str, name: str) -> bool:
    """Whether a typed name means this backup of the same guest. The ending may be left out."""
    return date(typed) == date(name) and (name.startswith(typed) or typed.endswith(ARCHIVE))


def moment(name: str) -> int:
    """Seconds since 1970, or 0 for an impossible date."""
    try:
        return max(1, int(datetime.fromisoformat(date(name)).timestamp()))
    except (ValueError, OverflowError):
        return 0


def is_backup(name: str) -> bool:
    """Whether kc-backup could have chosen this name."""
    has_owner = is_vm_name(guest(name)) or name.startswith(OF_PAIR)
    return has_owner and bool(PLAIN.fullmatch(name) and moment(name))


def has_ending(name: str, ending: str) -> bool:
    return is_backup(name) and name == f"{guest(name)}_{date(name)}{ending}"

"""The names of backups: the guest, the time, and an ending that depends on the kind of store."""

import re
from collections.abc import Iterable
from datetime import datetime

from kisscluster.base import clock

TIME = "%Y-%m-%d_%H%M%S"
DATE = r"\d{4}-\d\d-\d\d_\d{6}"
ARCHIVE = ".tar.zst"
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


def is_of(vm: str, name: str, ending: str = "") -> bool:
    """Match the whole name: backups of `mail-01` or `mail_2` are not those of `mail`."""
    return bool(re.fullmatch(rf"{re.escape(vm)}_{DATE}{re.escape(ending)}", name)) and has_real_date(name)


def has_real_date(name: str) -> bool:
    try:
        return datetime.strptime(date(name), TIME).strftime(TIME) == date(name)
    except ValueError:
        return False


def by_age(names: Iterable[str]) -> list[str]:
    """Sort oldest first. A backup dated more than a day ahead comes from a wrong clock, and counts as the oldest."""
    tomorrow = clock.format_time(clock.wall() + 86400, TIME)
    return sorted(names, key=lambda name: (date(name) <= tomorrow, name))

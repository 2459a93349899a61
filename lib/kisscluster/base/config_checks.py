"""Value checks for the configspecs in config.py."""

import math
import re
import shlex
from functools import partial

from configobj.validate import VdtValueError, is_float

from kisscluster.base.definition_text import ABSENT, MIB, is_absent, size_of
from kisscluster.base.state import is_uuid, is_vm_name


def _match(value: object, pattern: str) -> str:
    if not isinstance(value, str) or not re.fullmatch(pattern, value):
        raise VdtValueError(value)
    return value


def split_list(text: str) -> list[str]:
    """The items of a list that was typed as one text, such as "br0, br1" with its quotes."""
    return [item.strip() for item in text.removesuffix(",").split(",")] if "," in text else [text]


def _match_all(value: str | list[str], pattern: str) -> list[str]:
    return [_match(word, pattern) for word in (split_list(value) if isinstance(value, str) else value)]


def _is_address(value: object) -> str:
    address = _match(value, r"(0|[1-9][0-9]{0,2})(\.(0|[1-9][0-9]{0,2})){3}")
    numbers = [int(part) for part in address.split(".")]
    if max(numbers) > 255 or numbers[0] in (0, 127) or numbers[0] >= 224:
        raise VdtValueError(value)
    return address


def _is_interfaces(value: str | list[str]) -> list[str]:
    names = _match_all(value, r"[A-Za-z0-9][A-Za-z0-9_.-]{0,14}")
    if all(map(is_absent, names)):
        raise VdtValueError(value)
    return [ABSENT if is_absent(name) else name for name in names]


def _is_macs(value: str | list[str]) -> list[str]:
    unicast = r"(?!(00:){5}00)[0-9a-fA-F][02468aceACE](:[0-9a-fA-F]{2}){5}"
    macs = [mac.lower() for mac in _match_all(value, unicast)]
    if len(set(macs)) < len(macs):
        raise VdtValueError(value)
    return macs


def _is_slots(value: str | list[str]) -> list[int]:
    """Return the slot numbers that the guest sees. VMware's pciSlotNumber has a port's function above bit 9: Linux
    calls the card at 1184 ens161.
    """
    numbers = [int(word) for word in _match_all(value, r"[1-9][0-9]{0,3}")]
    slots = [sum(divmod(number, 1024)) for number in numbers]
    if len(set(slots)) < len(slots) or any(number > 8191 for number in numbers) or any(slot > 1023 for slot in slots):
        raise VdtValueError(value)
    return slots


def _is_memory(value: object, minimum: str, maximum: str) -> int:
    """Return MiB. Suffixes such as 4G are accepted, as for disks."""
    text = str(value)
    size = size_of(f"{text}M" if text.isdecimal() else text) // MIB
    if not int(minimum) <= size <= int(maximum):
        raise VdtValueError(value)
    return size


def _is_identity(value: object) -> str:
    if value and not is_vm_name(str(value)) and not is_uuid(str(value)):
        raise VdtValueError(value)
    return str(value)


def _is_number(value: object, *limits: str) -> float:
    """configobj's own check accepts `nan`, which passes every limit."""
    number: float = is_float(value, *limits)
    if math.isnan(number):
        raise VdtValueError(value)
    return number


def _is_arguments(value: object) -> str:
    text = _match(value, r"(?s).*")
    try:
        shlex.split(text)
    except ValueError:
        raise VdtValueError(value) from None
    return text


def _is_store(value: object) -> str:
    """Accept `no`, a local folder, a remote one, or a repository of restic."""
    host = r"([A-Za-z0-9_][\w.-]*@)?[A-Za-z0-9][A-Za-z0-9.-]*"  # ssh would take a leading "-" for an option
    text = r"[^\x00-\x1f\x7f]*"
    return _match(
        value, rf"|no|({host}:)?/{text}|restic:(ssh:{host}|local:/{text}|(?!ssh:|local:)[a-z0-9]+:(?!-){text})"
    )


def _is_periods(value: str | list[str]) -> list[str]:
    """Return words such as "8 weeks", each unit at most once."""
    typed = _match_all(value or [], r"(?ai)[0-9]{1,4} *(day|week|month|year)s?")
    counts = {word.lower().strip("0123456789 s"): int(re.sub(r"\D", "", word)) for word in typed}
    if len(counts) < len(typed):
        raise VdtValueError(value)
    return [f"{count} {unit}s" for unit, count in counts.items()]


def _is_times(value: str | list[str]) -> list[str]:
    return [time.zfill(len("02:00")) for time in _match_all(value, r"([01]?[0-9]|2[0-3]):[0-5][0-9]")]


def _is_disk_numbers(value: str | list[str]) -> list[int]:
    return sorted({int(word) for word in _match_all(value or [], r"[0-9]{1,2}")})


CHECKS = {
    "address": _is_address,
    "name": partial(_match, pattern=r"[A-Za-z0-9][A-Za-z0-9_-]{0,31}"),
    "interfaces": _is_interfaces,
    "macs": _is_macs,
    "slots": _is_slots,
    "memory": _is_memory,
    "identity": _is_identity,
    "float": _is_number,
    "arguments": _is_arguments,
    "store": _is_store,
    "periods": _is_periods,
    "disk_numbers": _is_disk_numbers,
    "times": _is_times,
}

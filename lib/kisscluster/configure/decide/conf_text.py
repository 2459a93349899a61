"""The text of vm/NAME.conf, and the words for a change of it."""

import re
from collections.abc import Mapping
from typing import get_origin

from kisscluster.base.config import VM, Vm
from kisscluster.base.config_checks import split_list
from kisscluster.base.config_keys import SWITCH
from kisscluster.base.definition_text import size_of, size_text

SWITCHES = [key for key, entry in VM.items() if entry.check in (SWITCH, "store")]  # YAML makes booleans of yes and no
# A list may be typed with commas, as its error spells it.
WITH_COMMAS = [key for key in VM if get_origin(Vm.__annotations__[key].__origin__) is tuple]


def text(values: Mapping[str, object]) -> str:
    return "".join(line(key, values[key]) for key in VM if key in values)


def line(key: str, value: object) -> str:
    """Raises ValueError for a value that the file cannot hold."""
    if key in SWITCHES and isinstance(value, bool):
        value = "yes" if value else "no"
    if key in WITH_COMMAS and isinstance(value, str) and "," in value:
        value = split_list(value)
    value = _as_stored(key, value)
    if isinstance(value, list):
        return f"{key} = {', '.join(map(_quoted, value))}{'' if len(value) > 1 else ','}\n"
    return f"{key} = {_quoted(value)}\n"


def _as_stored(key: str, value: object) -> object:
    """Existing files have 1536M for 1.5G, and 02:00 for 2:00. Other spellings stay, so that no file changes."""
    if isinstance(value, list):
        return [_as_stored(key, item) if isinstance(item, str) else item for item in value]
    if key == "memory" and "." in str(value) and size_of(value):
        return size_text(size_of(value))
    if key == "backup_at" and re.fullmatch(r"[0-9]:[0-5][0-9]", str(value)):
        return f"0{value}"
    return value


def _quoted(value: object) -> str:
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        raise ValueError(f"{value!r}: expected a text or a number; put it in quotes")
    text = str(value)
    is_printable = re.sub(r"[\n\t]", "", text).isprintable()
    has_both_triple_quotes = "'''" in text and '"""' in text
    if not is_printable or has_both_triple_quotes:
        raise ValueError(f"{value!r}: expected printable characters, and plain spaces")
    needs_quotes = not text or re.search(r"[\"',#\n]", text) or text != text.strip()
    if not needs_quotes:
        return text
    if "\n" in text or ('"' in text and "'" in text):
        return f"'''{text}'''" if '"""' in text else f'"""{text}"""'
    return f"'{text}'" if '"' in text else f'"{text}"'


def changes(old: Vm, new: Vm) -> list[str]:
    """Such as `memory 2G -> 4G`. `extra` is long, and may hold a password."""
    keys = [key for key in VM if getattr(old, key) != getattr(new, key)]
    words = {key: f"{'home node' if key == 'node' else key} {_shown(old, key)} -> {_shown(new, key)}" for key in keys}
    return ["extra changed" if key == "extra" else words[key] for key in keys]


def needing_restart(old: Vm, new: Vm) -> list[str]:
    """The changed keys that a running guest does not get."""
    return [key for key, entry in VM.items() if entry.is_hardware and getattr(old, key) != getattr(new, key)]


def _shown(vm: Vm, key: str) -> str:
    value = getattr(vm, key)
    if key == "memory":
        return size_text(value << 20)
    if value in ("", (), None):
        return "unset"
    return " ".join(map(str, value)) if isinstance(value, tuple) else str(value).removesuffix(".0")

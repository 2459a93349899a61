"""Other spellings of a value. Each becomes the one that the rest of the code, and every release, knows."""

import re
from collections.abc import Mapping
from typing import Any

from kisscluster.base.config_checks import split_list
from kisscluster.base.config_keys import Key
from kisscluster.base.definition_text import are_disks

FORMATS = ("raw", "qcow2", "vmdk", "vdi", "vhdx", "vpc", "qed", "qcow")  # of qemu-img(1)
# Beside the words of each key's option()
WORDS = {"backup": ("no",), "vnc": ("socket", "none", "no"), "state": ("present", "absent"), "format": FORMATS}


def usual(values: Mapping[Any, Any], keys: Mapping[str, Key]) -> dict[Any, Any]:
    """An invalid value stays as it was typed, for its error."""
    return {key: _usual(key, value, keys) for key, value in values.items()}


def _usual(key: Any, value: Any, keys: Mapping[str, Key]) -> Any:
    if key == "vnc" and isinstance(value, bool):  # YAML's reading of yes and no
        value = "yes" if value else "no"
    if key == "import":
        return [_image(entry) for entry in value] if isinstance(value, list) else _image(value)
    if key == "mac":
        return [_mac(entry) for entry in value] if isinstance(value, list) else _mac(value)
    if not isinstance(value, str):
        return value
    if key == "disks" and are_disks(sizes := split_list(value)):
        return sizes
    check = keys[key].check if key in keys else ""
    if value.lower() in WORDS.get(key, re.findall(r"'([^']+)'", check)):
        value = value.lower()
    return "" if (key, value) == ("vnc", "no") else value


def _image(entry: Any) -> Any:
    if isinstance(entry, dict) and "format" in entry:
        return entry | {"format": _usual("format", entry["format"], {})}
    return entry


def _mac(text: Any) -> Any:
    """Windows shows hyphens."""
    with_hyphens = r"(?i)[0-9a-f]{2}(-[0-9a-f]{2}){5}"
    return re.sub(with_hyphens, lambda found: found[0].replace("-", ":"), text) if isinstance(text, str) else text

"""Parses a definition, and finds values that YAML reads differently from how they were typed."""

from __future__ import annotations

from collections.abc import Iterator
from io import BytesIO
from typing import Any

try:
    import yaml
except ImportError:
    yaml = None

__all__ = ["keys_of", "yaml"]


def keys_of(text: bytes) -> tuple[dict[str, Any], dict[str, str]]:
    """The keys of a file, and warnings about those that YAML changed silently; raises ValueError.

    YAML itself handles a byte-order mark and Windows line ends.
    """
    try:
        if not text.startswith((b"\xff\xfe", b"\xfe\xff")):
            text.decode("utf-8")
        found = yaml.safe_load(BytesIO(text)) or {}  # given a string, its errors would quote the line, too
        if not isinstance(found, dict):
            raise ValueError("expected lines `key: value`")
        return found, dict(_doubts(yaml.compose(text, yaml.SafeLoader))) if found else {}
    except UnicodeDecodeError as error:
        line = text[: error.start].count(b"\n") + 1
        raise ValueError(f"line {line}: expected UTF-8; from an older Windows: iconv -f CP1252 -t UTF-8") from None
    except (yaml.YAMLError, RecursionError) as error:
        message = " ".join(str(error).replace('in "<file>", line', "in line").split())
        before, pasted, _ = text.partition("\u00a0".encode())
        line = before.count(b"\n") + 1
        message += f"; line {line} has a non-breaking space, as from a web page" if pasted else ""
        raise ValueError(message) from None


def _doubts(file: Any) -> Iterator[tuple[str, str]]:
    """Warnings, each with its key."""
    lines: dict[str, int] = {}
    for key, value in file.value:
        line = key.start_mark.line + 1
        if key.value in lines:
            yield key.value, f"set in line {lines[key.value]} and in line {line}: expected it once"
        lines[key.value] = line
        for item in value.value if isinstance(value, yaml.SequenceNode) else [value]:
            if item.tag in ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float"):
                taken = str(yaml.safe_load(item.value))
                if taken != item.value:
                    message = f"YAML reads it as {taken}: expected {taken}, or quotes"
                    yield key.value, f"value {item.value} in line {line}: {message}"

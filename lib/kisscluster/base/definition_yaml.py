"""Read guest definitions with python3-yaml. It is slow to import, so no command of a failover imports this module."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import StringIO
from typing import Any

import yaml

from kisscluster.base.config import VM
from kisscluster.base.config_text import as_text, contents
from kisscluster.base.spellings import usual

MAX_DEPTH = 5  # of untrusted text; the lists of `cloud_init` are that deep
HINTS = {
    "\u00a0": "has a non-breaking space, as from a web page",
    "\t": "has a tab: expected spaces",
    r"(?m)^\w+:\S": "needs a space after its colon",
}
NUMBERS = ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float")


@contextmanager
def _plain_errors(text: str) -> Iterator[None]:
    try:
        yield
    except (yaml.YAMLError, RecursionError) as error:
        message = " ".join(str(error).replace('in "<file>", line', "in line").split())
        for pattern, hint in HINTS.items():
            if found := re.search(pattern, text):
                line = text.count("\n", 0, found.start()) + 1
                message += f"; line {line} {hint}"
        raise ValueError(message) from None
    except (LookupError, AttributeError):
        raise ValueError("a value does not fit its tag, such as !!bool: remove the tag") from None


def _compose(text: str) -> Any:
    """The tree of a text. Given a string and not a stream, YAML's errors would quote the line."""
    top = yaml.compose(StringIO(text), yaml.SafeLoader)
    if top is None or top.tag.endswith(":null"):
        return yaml.MappingNode("tag:yaml.org,2002:map", [])
    if not isinstance(top, yaml.MappingNode):
        raise ValueError("expected lines `key: value`")
    return top


def parse(text: str) -> tuple[dict[Any, Any], dict[str, str]]:
    """The keys of a trusted text, and warnings about those that YAML changes silently. Raises ValueError.

    A warning about a nested key is stored under its path, such as import.cloud_init.address.
    """
    with _plain_errors(text):
        top = _compose(text)
        doubts = dict(_changed_numbers(top)) | dict(_repeated_keys(top, "", set()))
        return yaml.constructor.SafeConstructor().construct_document(top), doubts


def _repeated_keys(node: Any, prefix: str, seen: set[Any]) -> Iterator[tuple[str, str]]:
    if isinstance(node, yaml.ScalarNode) or node in seen:  # an alias can form a loop
        return
    seen.add(node)
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _repeated_keys(item, prefix, seen)
        return
    lines: dict[str, int] = {}
    for key, value in node.value:
        name, line = f"{prefix}{key.value}", key.start_mark.line + 1
        if name in lines:
            yield name, f"set in line {lines[name]} and in line {line}: expected it once"
        lines[name] = line
        yield from _repeated_keys(value, f"{name}.", seen)


def _changed_numbers(top: Any) -> Iterator[tuple[str, str]]:
    for key, value in top.value:
        name, line = str(key.value), key.start_mark.line + 1
        for item in value.value if isinstance(value, yaml.SequenceNode) else [value]:
            if item.tag in NUMBERS:
                taken = str(yaml.constructor.SafeConstructor().construct_object(item))
                if taken != item.value:
                    advice = f"expected {taken}, or quotes"
                    yield name, f"value {item.value} in line {line}: YAML reads it as {taken}: {advice}"


def parse_untrusted(text: str) -> dict[str, str | list[str]]:
    """Each value as it was typed, not as a number or a date. Raises ValueError.

    Aliases and deep nesting are refused, because they let a short text take any amount of time and memory.
    """

    def typed(node: Any) -> str:
        whole = node.value if isinstance(node, yaml.ScalarNode) else text[node.start_mark.index : node.end_mark.index]
        return str(whole).encode(errors="replace").decode()  # an escape may give half a character

    out: dict[str, str | list[str]] = {}
    depth = 0
    with _plain_errors(text):
        for event in yaml.parse(StringIO(text), yaml.SafeLoader):
            if isinstance(event, yaml.CollectionStartEvent):
                depth += 1
            elif isinstance(event, yaml.CollectionEndEvent):
                depth -= 1
            if isinstance(event, yaml.AliasEvent) or depth > MAX_DEPTH:
                raise ValueError(f"line {event.start_mark.line + 1}: expected plain values, without aliases or nesting")
        for key, value in _compose(text).value:
            if typed(key) in out:
                raise ValueError(f"key {typed(key)[:100]}: expected it once")
            out[typed(key)] = list(map(typed, value.value)) if isinstance(value, yaml.SequenceNode) else typed(value)
    return out


def only_values(text: str, change: Callable[[str], str]) -> str:
    """A trusted text without its comments, and with `change` applied to each value. An invalid text gives ""."""

    def changed(event: Any) -> Any:
        if isinstance(event, yaml.ScalarEvent):
            event.value = change(event.value)
        return event

    with suppress(yaml.YAMLError):
        return str(yaml.emit(map(changed, yaml.parse(text, yaml.SafeLoader)), allow_unicode=True, width=1 << 20))
    return ""


def read_text(file: str) -> str:
    with suppress(OSError):
        return as_text(contents(file))
    return ""


def read_keys(file: str) -> dict[Any, Any]:
    """The keys of one of this pair's definitions. A missing or invalid file has none."""
    with suppress(ValueError):
        return usual(parse(read_text(file))[0], VM)
    return {}

"""Parse a configuration file with configobj and validate its keys."""

import re
import signal
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache, lru_cache
from io import BytesIO

from configobj import ConfigObj, ConfigObjError, DuplicateError, flatten_errors, get_extra_values
from configobj.validate import Validator

from kisscluster.base.config_cache import Values
from kisscluster.base.config_checks import CHECKS
from kisscluster.base.config_keys import Key
from kisscluster.base.config_text import COMMAND_KEYS, LARGEST, SECRET, SHELL_KEYS, UNREAD, as_text, mistake, short
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.spellings import usual

PARSE_TIMEOUT = 1.0  # CPU seconds per file; a normal file takes milliseconds
MAX_ERRORS = 10  # reported per file
MISPLACED = "it in another section: keys for the whole pair belong above [nodes]"


@contextmanager
def _time_limit(file: str) -> Iterator[None]:
    """configobj's regular expressions need years for some 50-character lines, which would block all other guests."""

    def expired(*_: object) -> None:
        raise Failure(Exit.CONFIG, f"{file}: not parsed within {PARSE_TIMEOUT:g} s: expected lines `key = value`")

    before = signal.signal(signal.SIGVTALRM, expired)
    signal.setitimer(signal.ITIMER_VIRTUAL, PARSE_TIMEOUT)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


# Matches comments, multi-line values and shell commands. configobj would cut `-P secret#1` off at the #.
SHELL = re.compile(
    r"""(?m)^[ \t]*\#.*|=[ \t]*(?s:'''.*?'''|\"\"\".*?\"\"\")"""
    rf"""|^([ \t]*["']?(?:{"|".join(SHELL_KEYS)})["']?[ \t]*=[ \t]*)(?!'''|\"\"\")([^\s#][^\r\n]*)"""
)
WORDS = re.compile(r"""(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\]|\s+(?!\#|\s|$))*""")


def _quote_command(found: re.Match[str]) -> str:
    """Quote a command so that only a # after a blank starts a comment, as in a shell. Outer quotes are left alone."""
    key, value = found.groups()
    if not key:
        return found[0]
    parsed = WORDS.match(value)[0]  # type: ignore[index]
    if value[len(parsed) :].strip()[:1] not in ("", "#"):  # unterminated quote
        parsed = re.split(r"\s+#", value)[0].strip()
    if value[0] in "'\"":
        first = value.find(value[0], 1) + 1
        if not first or len(parsed) <= first or not value[first].isspace():
            return found[0]
    elif "#" not in parsed:
        return found[0]
    quote = next((quote for quote in ('"', "'", "'''") if quote not in parsed), '"""')
    return f"{key}{quote}{parsed}{quote}"


VALIDATOR = Validator(CHECKS)  # shared, because it caches the parsed checks


@lru_cache
def _specification(*lines: str) -> ConfigObj:
    return ConfigObj(list(lines), list_values=False, interpolation=False, _inspec=True)


def _load(file: str, text: str, spec: ConfigObj | None = None) -> ConfigObj:
    lines = BytesIO(SHELL.sub(_quote_command, re.sub(r"\r(?!\n)", "\n", text)).encode())
    with _time_limit(file):
        return ConfigObj(lines, configspec=spec, interpolation=False)


@cache
def stated(text: str) -> Values:
    """The keys that a text sets, unchecked and without defaults. A line that cannot be read is left out."""
    try:
        return dict(_load("", text))
    except ConfigObjError as error:
        return dict(getattr(error, "config", {}))
    except Failure:
        return {}


class Items(list[str]):
    """The items of a value, shown without brackets: nobody has typed any."""

    def __repr__(self) -> str:
        return ", ".join(map(repr, self))


def no_such_key(key: str, known: Iterable[str]) -> str:
    from difflib import get_close_matches

    similar = get_close_matches(key.lower(), known := sorted(known), n=1)
    return f"no such key; did you mean {similar[0]}?" if similar else f"no such key; known are {', '.join(known)}"


def _syntax_error(error: ConfigObjError, keys: Mapping[str, Key]) -> str:
    """Never quote the line: it may be a `fence` that lacks its `=`, or the end of a long value, with a password."""
    if not isinstance(error, DuplicateError):
        why = re.sub(r"^Invalid line \(.*\) (?=\()", "Invalid line ", str(error), flags=re.S).removesuffix(".")
        return f"{short(why)}: expected lines `key = value`"
    repeated = f"is repeated at line {error.line_number}: expected it once"
    if str(error).startswith("Duplicate section"):
        return f"section {short(error.line.partition('#')[0].strip())} {repeated}"
    key = error.line.partition("=")[0].strip(" \t'\"")
    return f"{f'key {key}' if key in keys else 'a key'} {repeated} in its section"


def parse(file: str, text: bytes, spec: list[str], keys: Mapping[str, Key]) -> tuple[Values, list[str]]:
    """Return the values and one line per error. Raises Failure CONFIG on a syntax error."""
    if len(text) > LARGEST:
        raise Failure(Exit.CONFIG, f"{file}: more than {LARGEST >> 10} KiB: expected a configuration file")
    try:
        # A comment in a legacy encoding is not an error.
        found = _load(file, as_text(text), _specification(*spec))
    except ConfigObjError as error:
        every = (getattr(error, "errors", None) or [error])[:MAX_ERRORS]
        messages = [f"{file}: {_syntax_error(one, keys)}" for one in every]
        raise Failure(Exit.CONFIG, "\n".join(messages)) from None
    raw = found.dict()

    def describe(path: list[str], expected: str) -> str:
        value = _lookup(raw, path)
        if isinstance(value, list) and value[1:]:
            value = Items(value)
        hidden = value is not None and (path[-1] in COMMAND_KEYS or path[-1] not in keys)
        return mistake(file, "/".join(path[:-1]), path[-1], SECRET if hidden else value, expected)

    found.update(usual({key: raw[key] for key in found.scalars}, keys))
    result = found.validate(VALIDATOR, preserve_errors=True)
    undecodable = list(_undecodable(raw))
    errors = [describe(path, "text in UTF-8") for path in undecodable]
    # unknown keys first: a misspelt key also makes the right one missing
    unknown = get_extra_values(found)
    errors += [
        describe([*sections, key], MISPLACED if key in keys else no_such_key(key, keys))
        for sections, key in unknown[:MAX_ERRORS]
    ]
    errors += [
        describe(
            [*sections, key] if key else sections, keys[key].expected if key in keys else "a [section] of that name"
        )
        for sections, key, _ in flatten_errors(found, result)
        if [*sections, key] not in undecodable
    ]
    if len(unknown) > MAX_ERRORS:
        errors.append(f"{file}: {len(unknown)} unknown keys in all")
    return found.dict(), errors


def _undecodable(raw: Values) -> Iterator[list[str]]:
    for key, value in raw.items():
        if isinstance(value, dict):
            yield from ([key, *path] for path in _undecodable(value))
        elif UNREAD in str(value):
            yield [key]


def _lookup(raw: object, keys: list[str]) -> object:
    for key in keys:
        if not isinstance(raw, dict):
            return None
        raw = raw.get(key)
    return raw

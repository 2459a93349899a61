"""Read restic.env as a shell does, but run nothing in it.

A line that a shell would reject or cut short keeps its text: `A = b`, `A=b c`, `A=it's`, and an unknown `$NAME`.

    python3 -m kisscluster.backup.store.restic_env FILE REPOSITORY ARGUMENT ...    runs restic with these settings
"""

import os
import re
import shlex
import sys
from collections.abc import Mapping, Sequence
from urllib.parse import quote

from kisscluster.base.config_text import as_text, contents
from kisscluster.base.exits import Exit, Failure

BETWEEN = re.compile(r"(?:[\s;]|#.*)*")
NAME = re.compile(r"(?:export[ \t]+)?(\w+)[ \t]*=")
END = re.compile(r";?[ \t]*$|;?[ \t]+(?:#|(?:export[ \t]+)?[A-Za-z_]\w*=)", re.M)
SPECIAL = r"\$\w+|\$\{.*?\}|\$\(.*\)|`.*`"
IN_QUOTES = re.compile(rf'\\[$`"\\\n]|{SPECIAL}')
# Only a value's first quote may span lines, so that two passwords with an apostrophe do not become one.
QUOTED = re.compile(r"""'[^']*'|"(?:\\.|[^"\\])*\"""", re.S)
PART = re.compile(rf"""'.*?'|"(?:\\.|[^"\\\n])*"|\\[\s\S]|{SPECIAL}|.""")
REST = re.compile(r"(rest:https?://)(.*@)?(.*)")


def _expand(part: str, known: Mapping[str, str]) -> str:
    if len(part) == 1:
        return part
    if part[0] == "'":
        return part[1:-1]
    if part[0] == '"':
        return IN_QUOTES.sub(lambda found: _expand(found[0], known), part[1:-1])
    if part[0] == "\\":
        return part[1].strip("\n")
    if not re.fullmatch(r"\$\w+|\$\{\w+\}", part):
        raise ValueError("no command or expression: write the value itself, in single quotes")
    return known.get(part.strip("${}"), part)


def _value(text: str, at: int, known: Mapping[str, str]) -> tuple[str, int]:
    """The value that begins at that offset, and the offset of its end."""
    parts = []
    while text.startswith((" ", "\t"), at) and not text[at:].lstrip(" \t").startswith("#"):
        at += 1
    if text.startswith("~/", at):
        parts, at = ["$HOME"], at + 1
    elif text.startswith(("'", '"'), at):
        if not (found := QUOTED.match(text, at)):
            raise ValueError("a closing quote")
        parts, at = [found[0]], found.end()
    while not END.match(text, at) and (found := PART.match(text, at)):
        parts.append(found[0])
        at = found.end()
    value = "".join(_expand(part, known) for part in parts)
    if "\0" in value or "\ufffd" in value:
        raise ValueError("text in UTF-8")
    return value, at


def read(file: str, given: Mapping[str, str]) -> dict[str, str]:
    """Return `given` with the file's variables. An error shows no text, which may be a secret."""
    out, at = dict(given), 0
    try:
        text = re.sub(r"\r\n?", "\n", as_text(contents(file)))
    except FileNotFoundError:
        return out
    while (gap := BETWEEN.match(text, at)) and gap.end() < len(text):
        try:
            if not (name := NAME.match(text, gap.end())):
                raise ValueError("NAME=VALUE")
            out[name[1]], at = _value(text, name.end(), out)
        except ValueError as error:
            line = text.count("\n", 0, gap.end()) + 1
            raise Failure(Exit.CONFIG, f"{file}: line {line}, not shown: expected {error}") from None
    return out


def _with_login(repository: str, variables: Mapping[str, str]) -> str:
    """restic 0.14 takes the login of a REST server only from its address."""
    ours, theirs = REST.fullmatch(repository), REST.fullmatch(variables.get("RESTIC_REPOSITORY", ""))
    if not ours or ":" in (ours[2] or ""):
        return repository
    user = (ours[2] or "").removesuffix("@") or quote(variables.get("RESTIC_REST_USERNAME", ""), safe="")
    if user and "RESTIC_REST_PASSWORD" in variables:
        return f"{ours[1]}{user}:{quote(variables['RESTIC_REST_PASSWORD'], safe='')}@{ours[3]}"
    if theirs and theirs[1] == ours[1] and theirs[3].rstrip("/") == ours[3].rstrip("/"):
        return theirs[0]
    return repository


def command(
    file: str, repository: str, given: Mapping[str, str], options: Sequence[str] = ()
) -> tuple[list[str], dict[str, str]]:
    """restic with its options, and its environment. Command lines are public, so the repository is in the latter."""
    variables = read(file, given)
    try:
        more = shlex.split(variables.pop("OPTIONS", ""))
    except ValueError:
        raise Failure(Exit.CONFIG, f"{file}: key OPTIONS, value not shown: expected a closing quote") from None
    return ["restic", *options, *more], variables | {"RESTIC_REPOSITORY": _with_login(repository, variables)}


if __name__ == "__main__":
    try:
        words, settings = command(sys.argv[1], sys.argv[2], os.environ, sys.argv[3:])
    except Failure as failure:
        sys.exit(str(failure))
    os.execvpe(words[0], words, settings)

"""Read restic.env. A value stands as it is typed, apart from quotes around it, a comment, and a known `$NAME`.

python3 -m kisscluster.backup.store.restic_env FILE REPOSITORY ARGUMENT ...    runs restic with these settings
"""

import os
import re
import shlex
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import quote

from kisscluster.base.config_text import LARGEST, UNREAD, as_text, contents
from kisscluster.base.exits import Exit, Failure

MAX_LINE = 16384  # characters; a cloud's token has up to a quarter of that
# restic refuses each of these beside the password and the repository that it gets from us
OURS = {"RESTIC_PASSWORD_COMMAND": "backup.password", "RESTIC_REPOSITORY_FILE": "the key `backup`"}
BETWEEN = re.compile(r"(?:[\s;]|#.*)*")
NAME = re.compile(r"(?:export[ \t]+)?(\w+)[ \t]*=")
VARIABLE = r"\$(\w+)|\$\{(\w+)\}"
# A shell's word that begins with a quote. Only its first part may span lines.
PART = re.compile(rf"""'[^']*'|"(?:\\.|[^"\\])*"|\\'|{VARIABLE}""", re.S)
QUOTED = re.compile(
    rf"""[ \t]*((?:'[^']*'|"(?:\\[\s\S]|[^"\\])*")(?:'[^'\n]*'|"(?:\\.|[^"\\\n])*"|\\'|{VARIABLE})*+)"""
    r"(?=;?[ \t]*$|;?[ \t]+(?:#|(?:export[ \t]+)?[A-Za-z_]\w*=))",
    re.M,
)
PLAIN = re.compile(r"(.*?)(?:[ \t]#.*)?$", re.M)
FOR_A_SHELL = re.compile(r"""^~/|[\\`]|\$\(|\$\{\w*[^\w}]|(['"]).*\1|^['"]|;$|\s(export\s+)?[A-Za-z_]\w*=""")
REST = re.compile(r"(rest:https?://)(.*@)?(.*)")


class Setting(NamedTuple):
    line: int
    name: str
    text: str  # as typed
    is_quoted: bool


def _error(file: str, line: int, expected: str) -> Failure:
    """It shows no text, which may be a secret."""
    return Failure(Exit.CONFIG, f"{file}: line {line}, not shown: expected {expected}")


def _text(file: str) -> str:
    try:
        data = contents(file)
    except FileNotFoundError:
        return ""
    lines = re.split(r"\r\n?|\n", as_text(data))
    for number, line in enumerate(lines, 1):
        if len(line) > MAX_LINE:
            raise _error(file, number, f"at most {MAX_LINE} characters")
    if len(data) > LARGEST:
        raise _error(file, len(lines), f"the end of the file, which may have {LARGEST >> 10} KiB")
    return "\n".join(lines)


def _settings(file: str) -> Iterator[Setting]:
    text, at, line = _text(file), 0, 1
    while (gap := BETWEEN.match(text, at)) and gap.end() < len(text):
        line += gap[0].count("\n")
        name = NAME.match(text, gap.end())
        if not name or not (value := QUOTED.match(text, name.end()) or PLAIN.match(text, name.end())):
            raise _error(file, line, "NAME=VALUE")
        if "\0" in value[1] or UNREAD in value[1]:
            raise _error(file, line, "text in UTF-8")
        if name[1] in OURS:
            raise _error(file, line, f"no {name[1]}: {OURS[name[1]]} takes its place")
        yield Setting(line, name[1], value[1].strip(), value.re is QUOTED)
        at, line = value.end(), line + value[0].count("\n")


def _value(setting: Setting, known: Mapping[str, str]) -> str:
    def expand(found: re.Match[str]) -> str:
        """A variable, or an escaped character."""
        return found[0][1].strip("\n") if found[0][0] == "\\" else known.get(found[1] or found[2], found[0])

    def unquote(part: re.Match[str]) -> str:
        if part[0][0] == '"':
            return re.sub(rf'\\[$`"\\\n]|{VARIABLE}', expand, part[0][1:-1])
        return part[0][1:-1] if part[0][0] == "'" else expand(part)

    if setting.is_quoted:
        return PART.sub(unquote, setting.text)
    enclosed = re.fullmatch(r"""(['"])(.*)\1""", setting.text)  # with more such quotes inside
    return enclosed[2] if enclosed else re.sub(VARIABLE, expand, setting.text)


def read(file: str, given: Mapping[str, str]) -> dict[str, str]:
    """Return `given` with the file's variables."""
    variables = dict(given)
    for setting in _settings(file):
        variables[setting.name] = _value(setting, variables)
    return variables


def ambiguous_lines(file: str) -> list[int]:
    """The lines that a shell reads otherwise. A file from release 0.5 may rely on that."""
    return [setting.line for setting in _settings(file) if not setting.is_quoted and FOR_A_SHELL.search(setting.text)]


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

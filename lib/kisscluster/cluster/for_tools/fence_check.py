"""Check the peer's fence command without running it."""

import os
import re
from collections.abc import Iterator

from kisscluster.base.config import Config
from kisscluster.base.finding import Finding, finding
from kisscluster.base.run import run
from kisscluster.base.state import system_path

PATH = r"(?<![\w./-])/(?:etc|usr|opt)/[\w./-]*\w"
CONFIG_DIR = "/etc/kisscluster/"  # a file named there must exist; elsewhere the command may create it
TOOLS = r"(?<![\w./-])(?:ipmitool|curl)(?![\w./-])"


def first_program(command: str) -> str:
    """The first program in a shell command. Empty if that is not obvious."""
    assigned = r"""(?:\w+=(?:"[^"]*"|'[^']*'|[^\s"'$`(])*\s+)*"""
    found = re.match(rf"{assigned}([\w./+-]+)(?=[\s;|&]|$)", command)
    return found[1] if found else ""


def files(config: Config) -> list[str]:
    """The files that the command names, in folders that no file server can block. A change repeats the check."""
    return sorted(set(re.findall(PATH, config.peer.fence)))


def faults(config: Config) -> Iterator[Finding]:
    command, peer = config.peer.fence, config.peer.name
    if run(["/bin/sh", "-n"], 5, command).status:
        yield finding("fence:syntax", node=peer)
    first, tools = first_program(command), sorted({*re.findall(TOOLS, command)})
    for program in tools:
        if not _runs(program):
            yield finding("fence:package", program, node=peer)
    if first and first not in tools and not _runs(first):
        yield finding("fence:program", node=peer, path=first)
    for file in files(config):
        if file != first and file.startswith(CONFIG_DIR) and _is_missing(system_path(file)):
            yield finding("fence:file", file, node=peer)


def _is_missing(file: str) -> bool:
    """Only root can see into the folder of the passwords."""
    try:
        os.stat(file)
    except OSError as error:
        return not isinstance(error, PermissionError)
    return False


def _runs(program: str) -> bool:
    """The shell finds this program. `command -v` accepts any path, so a path is checked directly."""
    if "/" in program:
        return os.access(program, os.X_OK)
    return run(["sh", "-c", f"command -v {program}"], 5).status == 0

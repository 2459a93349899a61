"""What a script may rely on of each command: its command line, and the promises of its manual page."""

from __future__ import annotations

import argparse
import gc
import os
import re
import runpy
import sys
from typing import Any, NoReturn
from unittest import mock

from tests.lint.project import ROOT, section


class Parser(Exception):
    """The parser of a command that was about to read its command line."""


def parser(command: str) -> argparse.ArgumentParser:
    """As the command itself makes it."""

    def caught(self: argparse.ArgumentParser, *_: object) -> NoReturn:
        raise Parser(self)

    umask, stop = os.umask(0o022), mock.patch.object(argparse.ArgumentParser, "parse_args", caught)
    try:
        with stop, mock.patch.object(sys, "path", sys.path[:]):
            runpy.run_path(str(ROOT / "bin" / command))
    except Parser as found:
        (result,) = found.args
        assert isinstance(result, argparse.ArgumentParser)
        return result
    finally:
        os.umask(umask)
        gc.enable()  # the scripts do without
    raise AssertionError(f"{command} reads no command line")


def takes(action: argparse.Action) -> list[str]:
    """The words that may stand at a place, and whether more than one may."""
    words = [str(word) for word in action.choices or ["any"]]
    return [*words, "more"] if action.nargs in ("*", "+") else words


def line(command: str) -> dict[str, Any]:
    """Each option with its default (false: it takes no value), each place with its words, and what must be given."""
    found = parser(command)
    places = [action for action in found._actions if not action.option_strings]
    options = [action for action in found._actions if action.option_strings]
    return {
        "options": {
            name: False if action.nargs == 0 else action.default for action in options for name in action.option_strings
        },
        "words": {str(place): takes(action) for place, action in enumerate(places, 1)},
        "needs": [str(place) for place, action in enumerate(places, 1) if action.nargs not in ("?", "*")]
        + [action.option_strings[-1] for action in options if action.required],
    }


def page(command: str) -> dict[str, Any]:
    """What its manual page promises. kisscluster(7) has the variables that the commands share."""
    source = ROOT / "man" / f"{command}.8"
    variables = section(source, "ENVIRONMENT") + section(ROOT / "man/kisscluster.7", "ENVIRONMENT")
    return {
        "environment": sorted(set(re.findall(r"\bEv (\w+)", variables))),
        "exits": [int(code) for code in re.findall(r"^\.It (\d+)", section(source, "EXIT STATUS"), re.M)],
    }


def offered(command: str) -> dict[str, Any]:
    return {**line(command), **page(command)}

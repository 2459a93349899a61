"""What a script may rely on of each command: its line, what it answers, what it exits with."""

from __future__ import annotations

import argparse
import gc
import json
import os
import re
import runpy
import shlex
import sys
import tempfile
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NoReturn
from unittest import mock

from tests.cli.configure_pair import ConfigurePair as Pair
from tests.cli.doctor_node import SYSTEMCTL_SHOW as CASE
from tests.cli.doctor_node import DoctorNode as Patient
from tests.cli.node import DEAD, FakeNode
from tests.lint.project import ROOT, section

PRIMARY = "Connected Primary/Secondary UpToDate/UpToDate r"
JSON = {bool: "true or false", str: "text", int: "number", float: "number", type(None): "null"}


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
    return words + ["more"] * (action.nargs in ("*", "+"))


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
    """What its manual page promises."""
    source = ROOT / "man" / f"{command}.8"
    return {
        "environment": sorted(set(re.findall(r"\bEv (\w+)", section(source, "ENVIRONMENT")))),
        "exits": [int(code) for code in re.findall(r"^\.It (\d+)", section(source, "EXIT STATUS"), re.M)],
    }


def shape(*values: Any) -> Any:
    """The keys of JSON, all the way down, and what stands there; `each` is an element of a list."""
    first = values[0]
    if isinstance(first, list):
        inside = [item for value in values for item in value]
        return {"each": shape(*inside)} if inside else {}
    if isinstance(first, dict):
        return {key: shape(*(value[key] for value in values if key in value)) for value in values for key in value}
    return " or ".join(sorted({JSON[type(value)] for value in values}))


def migrated(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    node.drbd("web1", PRIMARY)
    there = node.run / "peer/local/running"
    node.answer("systemctl", "--no-block", f"mkdir -p {there}; touch {there}/web1; rm {node.run}/local/outgoing/web1")


def frozen(node: FakeNode) -> None:
    """The peer died, and both copies were the same."""
    node.links(DEAD)
    node.facts({"even/web1": ""})
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/DUnknown s")


def ill(node: FakeNode) -> None:
    node.answer("systemctl", "show", CASE.replace("echo enabled", "echo disabled"))
    node.answer("ip", "-json", "exit 1")


# how each is called so that it answers; the others never do
WORDS = {
    "kc-adjust": "web1", "kc-configure": "", "kc-demote": "web1", "kc-doctor": "", "kc-failover": "",
    "kc-fence": "--confirm", "kc-fence-peer": "web1", "kc-keygen": "", "kc-maintenance": "on", "kc-migrate": "web1",
    "kc-monitor": "web1 reset", "kc-outdate": "web1", "kc-promote": "web1", "kc-quorum": "", "kc-standby": "on",
    "kc-status": "", "kc-vm-start": "web1", "kc-vm-stop": "web1",
}
SCENES: dict[str, Callable[[FakeNode], None]] = {
    "kc-doctor": ill,
    "kc-fence": lambda node: node.links(DEAD),
    "kc-fence-peer": frozen,
    "kc-migrate": migrated,
    "kc-outdate": lambda node: node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r"),
    "kc-promote": lambda node: node.drbd("web1", PRIMARY),
    "kc-status": lambda node: node.facts({"local/failed/web1": ""}),
}
SOCKETS = {"kc-monitor": "monitor", "kc-vm-start": "qmp"}  # on which a QEMU is asked
NODES: dict[str, type[FakeNode]] = {"kc-configure": Pair, "kc-doctor": Patient}


def answer(command: str) -> dict[str, Any]:
    """The shape of its --json, and the exit status beside it."""
    with tempfile.TemporaryDirectory() as folder:
        node = NODES.get(command, FakeNode)(Path(folder))
        if command in SCENES:
            SCENES[command](node)
        with node.qemu(SOCKETS[command]) if command in SOCKETS else nullcontext():
            done = node.call(command, "--json", *WORDS[command].split())
    assert done.stdout, f"{command} answers nothing: {done.stderr}"
    return {"answers": shape(json.loads(done.stdout)), "exit": done.returncode}


def offered(command: str) -> dict[str, Any]:
    """Everything about one command."""
    return {**line(command), **page(command), **(answer(command) if command in WORDS else {})}


def as_a_line() -> dict[str, str]:
    """What a shell reads without --json."""
    with tempfile.TemporaryDirectory() as folder:
        said = FakeNode(Path(folder)).call("kc-demote", "web1").stdout
    return dict(word.split("=") for word in shlex.split(said))

"""Play a scene, and reduce the command's output to what a script may rely on."""

from __future__ import annotations

import json
import re
import shlex
import tempfile
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

from tests.cli.node import put
from tests.lint.project import ROOT
from tests.released.scenes import Scene

TYPES = {bool: "true or false", str: "text", int: "number", float: "number", type(None): "null"}
# Sentences, paths and times. Scripts compare the words of all other keys.
VARYING = {"reason", "backup", "picture", "secret", "commit", "seconds", "back_to"}


def shape(*values: Any) -> Any:
    """The keys of JSON at every depth, and the types of their values. `each` is an element of a list."""
    if lists := [value for value in values if isinstance(value, list)]:
        inside = [item for value in lists for item in value]
        return {"each": shape(*inside)} if inside else {}
    if objects := [value for value in values if isinstance(value, dict)]:
        return {key: shape(*(one[key] for one in objects if key in one)) for value in objects for key in value}
    return " or ".join(sorted({TYPES[type(value)] for value in values}))


def pairs(text: str) -> dict[str, str]:
    """The lines `key=value ...`, as a shell reads them. Tables and sentences are for people."""
    words = [word.partition("=") for line in re.findall(r"^\w+=.*", text, re.M) for word in shlex.split(line)]
    return {key: "any" if key in VARYING else re.sub(r"^\d+$", "number", value) for key, _, value in words}


def metrics(text: str) -> dict[str, str]:
    """Prometheus' series, with their labels and types."""
    types = dict(re.findall(r"^# TYPE (\w+) (\w+)", text, re.M))
    return {name + labels: types[name] for name, labels in re.findall(r"^(\w+)(\S*) ", text, re.M)}


def plugin_line(text: str) -> dict[str, str]:
    """The first word and the names of the performance data, as Nagios reads them."""
    return {"status": text.partition(" - ")[0], **dict.fromkeys(pairs(text.partition(" | ")[2]), "any")}


READERS = {"kc-metrics": metrics, "kc-check": plugin_line}


def play(command: str, scene: Scene, *options: str) -> str:
    """Return the standard output. Each call gets a new node, because most commands change theirs."""
    with tempfile.TemporaryDirectory() as folder:
        node = scene.node(Path(folder))
        put(node.base / "meminfo", "MemTotal: 8388608 kB\nMemAvailable: 4194304 kB")
        arguments = [word.format(base=folder, root=ROOT) for word in scene.arguments.split()]
        prepared = scene.prepare(node) if scene.prepare else None
        with prepared if isinstance(prepared, AbstractContextManager) else nullcontext():
            done = node.call(command, *options, *arguments, KC_MEMINFO=f"{folder}/meminfo", KC_KMSG=f"{folder}/kmsg")
    typed = shlex.join([command, *options, *arguments])
    assert done.returncode == scene.status, (
        f"{typed}: exit status {done.returncode}, expected {scene.status}\n{done.stdout}{done.stderr}")
    return done.stdout


def output(command: str, scene: Scene) -> dict[str, Any]:
    """The exit status, and the keys with and without --json."""
    plain, as_json = play(command, scene), play(command, scene, "--json")
    answers = as_json and "--dry-run" not in scene.arguments
    return {"exit": scene.status, "plain": READERS.get(command, pairs)(plain),
            "json": shape(json.loads(as_json)) if answers else {}}

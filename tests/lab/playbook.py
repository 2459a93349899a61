"""The role `vms` without ansible-playbook: its action plugin, in the order of its tasks."""

from __future__ import annotations

import json
import runpy
from collections.abc import Callable, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NamedTuple

from tests.lab.build import CHECKOUT

if TYPE_CHECKING:
    from tests.lab.virtual import VirtualPair

SERVE = ("import sys; sys.path.insert(0, '/usr/share/kisscluster/lib'); from kisscluster.configure.api import serve; "
         "print(serve(sys.argv[1], sys.stdin.read()))")
PLUGIN = runpy.run_path(str(CHECKOUT / "ansible/plugins/action/guests.py"))
Ask = Callable[[str, str, Any], dict[str, Any]]  # node, verb, request: the answer of configure.api.serve
Step = dict[str, Any]


class Run(NamedTuple):
    lines: list[str]
    rounds: list[list[Step]]
    errors: list[str]
    notes: list[str]
    refused: list[str]
    done: bool


def kind(step: Step) -> str:
    return str(step["//class"])


def ask_node(pair: VirtualPair, timeout: float, node: str, verb: str, request: object) -> dict[str, Any]:
    done = pair.machines[node].run(f'python3 -c "{SERVE}" {verb}', timeout, json.dumps(request))
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


def play(
    ask: Ask,
    nodes: Sequence[str],
    folder: Path,
    only: Sequence[str] = (),
    check: bool = False,
    each: Callable[..., Any] = map,
) -> Run:
    """`each`: how the nodes of a task run; as `map`, one after the other."""
    lines: list[str] = []

    def action(node: str) -> Any:
        made = PLUGIN["ActionModule"].__new__(PLUGIN["ActionModule"])
        made.variables, made._task = {"inventory_hostname": node}, SimpleNamespace(check_mode=check)
        made.show, made.ask = lines.extend, lambda verb, request: ask(node, verb, request)
        return made

    def take(steps: list[Step], earlier: list[Any]) -> list[Any]:
        return list(each(lambda node: action(node).take(steps, node, earlier), nodes))

    first, report = action(nodes[0]), folder.parent / "report.json"
    request = first.read(str(folder), "vg0", 7790, 10, list(only))["request"]
    plan = first.plan(str(folder), request, list(each(lambda node: action(node).look(request), nodes)))
    results: list[Any] = []
    for steps in plan["rounds"]:
        results = take(steps, results)
    first.report(plan["outcome"], results, str(report))
    found = json.loads(report.read_text())
    return Run(lines, plan["rounds"], found["told"], found["notes"], found["refused"], found["done"])

"""The decisions of the role `upgrade`, by its own expressions."""

import io
import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import redirect_stdout
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from jinja2.nativetypes import NativeEnvironment

from kisscluster.base.alarm_catalogue import ALARMS, WARNING, Row
from kisscluster.base.problem import Problem, problem
from kisscluster.base.problem_list import show_problems
from kisscluster.cluster.decide.facts import BOOT_TIME
from kisscluster.cluster.for_tools import snapshots
from kisscluster.cluster.for_tools.problems import HALF_FENCED, void_snapshot
from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, SnapshotState
from kisscluster.drill.api import Record
from kisscluster.monitoring.status import peer_problems
from tests.lab.host import tool
from tests.lint.project import ROOT

ROLE = ROOT / "ansible/roles/upgrade"
JINJA = NativeEnvironment()
JINJA.tests["match"] = lambda text, form: bool(re.match(form, text))
JINJA.tests["search"] = lambda text, form: bool(re.search(form, text))
JINJA.tests |= {"any": any, "all": all}
JINJA.filters |= {"from_json": json.loads, "bool": lambda value: str(value).lower() in ("true", "yes")}
KEPT = SnapshotState(1798000000, ACTIVE, "/var/lib/kisscluster")
VOID = KEPT.void("the guest moved to the other node")


def upgrade_task(file: str, name: str) -> Any:
    tasks = yaml.safe_load((ROLE / f"tasks/{file}.yml").read_text())
    return next(task for task in tasks if task["name"] == name)


def refuses(name: str, **result: Any) -> bool:
    task = upgrade_task("check", name)
    given = {"upgrade_obstacles": obstacles(result.get("stdout_lines", []))}
    return task["failed_when"] and bool(JINJA.compile_expression(task["when"])(item=result, **given))


def obstacles(lines: list[str]) -> Any:
    return derived("upgrade_obstacles", {}, upgrade_report=lines)


def report(found: list[Problem]) -> list[str]:
    """The lines of `kc-status; kc-status --json`."""
    items = [{**item.shown(), "stops_upgrade": item.stops_upgrade} for item in found]
    with redirect_stdout(io.StringIO()) as screen:
        show_problems(list(found))
    return ["the table", *screen.getvalue().splitlines(), json.dumps({"problems": items})]


@cache
def role_variables(part: str) -> Any:
    return yaml.safe_load((ROLE / f"{part}/main.yml").read_text())


def derived(name: str, status: dict[str, object], **given: object) -> Any:
    """A variable of the role. `status`: the output of kc-status --json."""
    defaults, templates = role_variables("defaults"), role_variables("vars")
    start = JINJA.from_string(templates["upgrade_start"]).render(upgrade_before={"stdout": json.dumps(status)})
    return JINJA.from_string(templates[name]).render(defaults | templates | given, upgrade_start=start)


@pytest.mark.parametrize(("found", "status", "begins"), [
    ([], 0, True), ([], 78, False), ([HALF_FENCED], 1, False), ([problem("peer:card")], 1, False),
    ([peer_problems.version("0.11", "0.10")], 1, True),
    ([peer_problems.version("0.11", "0.10"), HALF_FENCED], 1, False),
    ([*peer_problems.cards({"production": "52:54:00:00:00:01 always"}), problem("fences:no_timeout", file="f")],
     0, True),
    (void_snapshot("web1", VOID, "2026-12-26 10:00", ""), 0, True),
    ([problem("raid:degraded", "node2", arrays="md0", what="md0")], 1, False),
    ([problem("reset:again", node="node1", time="noon")], 0, False),
    ([problem("room:tight", node="node1", need=2, has=1)], 1, True),
    ([problem("room:too_small", node="node1", need=2, has=1, guests="web1")], 0, False),  # web1 could not move
])
def test_upgrade_begins_only_if_all_problems_in_kc_status_are_harmless(
        found: list[Problem], status: int, begins: bool) -> None:
    """An upgrade that stopped half-way continues the next day."""
    lines = report(found)
    assert refuses("Refuse if kc-status lists a problem", rc=status, stdout_lines=lines) is not begins


@pytest.mark.parametrize("status", [0, 1])
def test_upgrade_does_not_begin_if_kc_status_prints_no_json(status: int) -> None:
    assert refuses("Refuse if kc-status lists a problem", rc=status, stdout_lines=["the table"])


@pytest.mark.parametrize(("found", "status", "continues"), [
    ([], 0, True), ([], 1, False), ([], 2, False),
    ([problem("unlike:ups", node="node2"), problem("power:worn", node="node1"), problem("keys:old", "win")], 1, True),
    ([problem("unlike:ups", node="node2"), problem("resync:running", "web1", node="node1")], 1, False),
    ([problem("bond:degraded", "node1", cards="eno4")], 1, True),
    ([problem("power:battery", node="node1")], 1, False),
    ([problem("sectors:differ", guests="web1", mine=512, theirs=4096)], 1, False),
    ([Problem("bond", "node2", "from a state file")], 1, True),
])
def test_upgrade_continues_after_harmless_kc_status_warnings_but_not_during_a_resync_or_on_battery(
    found: list[Problem], status: int, continues: bool
) -> None:
    lines = report(found)
    result = {"rc": status, "stdout": "\n".join(lines)}
    assert derived("upgrade_is_well", {}, upgrade_well=result, upgrade_obstacles=obstacles(lines)) is continues


@pytest.mark.parametrize("stops", [False, True])
def test_row_of_a_new_warning_decides_whether_it_stops_an_upgrade(stops: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(ALARMS, "fan:stopped", Row(WARNING, "a fan has stopped", stops_upgrade=stops))
    assert obstacles(report([problem("fan:stopped")])) == (["fan"] if stops else [])


@pytest.mark.long
def test_upgrade_refuses_a_guest_with_a_snapshot_and_prints_no_overlong_line(tmp_path: Path) -> None:
    """Ansible runs the role's checks on this machine, with a kc-status that reports a healthy pair."""
    status = json.dumps({"problems": [],
                         "vms": [{"name": "web1", "runs_on": "node1", "snapshot": snapshots.summary(KEPT)}]})
    for name, script in {"kc-status": f"test -z $1 || echo '{status}'", "cat": "", "ls": ""}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    local = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable, "ansible_pipelining": True}
    inventory = {"kisscluster": {"hosts": {"node1": {}, "node2": {}}, "vars": local}}
    play = {"hosts": "node1", "gather_facts": False, "environment": {"PATH": f"{tmp_path}:/usr/bin:/bin"},
            "vars": {"upgrade_choice": {}},  # leaves this machine's apt alone
            "tasks": [{"import_role": {"name": "kisscluster.pair.upgrade", "tasks_from": "check"}}]}
    for name, content in {"pair.json": inventory, "play.json": [play]}.items():
        (tmp_path / name).write_text(json.dumps(content))
    shutil.copytree(ROOT / "ansible", tmp_path / "collections/ansible_collections/kisscluster/pair")
    done = subprocess.run([tool("ansible-playbook"), "-i", "pair.json", "play.json"], cwd=tmp_path, text=True,
                          env=os.environ | {"ANSIBLE_HOME": str(tmp_path), "PYTHONPATH": ""}, capture_output=True)
    assert done.returncode == 2 and '"    kc-snapshot --delete web1"\n' in done.stdout, done.stdout
    # Ansible 2.19 also repeats each failure in one line of its own
    assert not [line for line in done.stdout.splitlines() if len(line) >= 200 and not line.startswith("[ERROR]")]


@pytest.mark.parametrize(("chosen", "version"), [("0.10", "0.10"), ("", "0.3+site1")])
def test_upgrade_keeps_the_installed_package_version_if_no_newer_one_was_chosen(chosen: str, version: str) -> None:
    template = yaml.safe_load((ROLE / "vars/main.yml").read_text())["upgrade_version"]
    facts = {"upgrade_choice": {"version": chosen}, "upgrade_versions": {"installed": "0.3+site1"}}
    assert JINJA.from_string(f"kisscluster={template}").render(facts) == f"kisscluster={version}"


def test_unknown_warning_of_an_upgraded_peer_is_left_to_that_peer() -> None:
    assert not obstacles(report([Problem("newer", "node2", "unknown")]))


def test_upgrade_considers_only_guest_snapshots_that_can_still_be_rolled_back() -> None:
    rows = [
        {"name": "running", "runs_on": "node1", "snapshot": snapshots.summary(KEPT)},
        {"name": "stopped", "runs_on": "-", "snapshot": snapshots.summary(KEPT)},
        {"name": "void", "runs_on": "node2", "snapshot": snapshots.summary(VOID)},
        {"name": "none", "runs_on": "node1", "snapshot": snapshots.summary(None)},
    ]
    assert derived("upgrade_snapshots", {"vms": rows}) == ["running", "stopped"]


@pytest.mark.parametrize(("record", "given", "drills"), [
    (Record(), {}, False), (Record(1798000000, 4.1), {}, True),
    (Record(), {"upgrade_drill": True}, True), (Record(), {"upgrade_drill": "true"}, True),
    (Record(1798000000, 4.1), {"upgrade_drill": False}, False),
    (Record(1798000000, 4.1), {"upgrade_drill": "false"}, False),
])
def test_upgrade_runs_a_drill_if_one_has_passed_before_or_on_request(
        record: Record, given: dict[str, object], drills: bool) -> None:
    assert derived("upgrade_drills", {"drill": record._asdict()}, **given) is drills


@pytest.mark.parametrize(("choice", "enabled", "faster", "wanted"), [
    ("auto", 0, 2, True), ("auto", 0, 1, False), ("auto", 1, 0, True), ("never", 2, 2, False), ("always", 0, 0, True)])
def test_resyncs_get_checksums_if_both_nodes_gain_or_one_has_them(
        choice: str, enabled: int, faster: int, wanted: bool) -> None:
    """`enabled` and `faster` count nodes."""
    given = upgrade_task("../../kisscluster/tasks/checksums", "Change the checksums of resyncs")["vars"]
    found = {"kisscluster_hashing": {"results": [{"enabled": n < enabled, "faster": n < faster} for n in (0, 1)]}}
    found["kisscluster_hashed"] = JINJA.from_string(given["kisscluster_hashed"]).render(found)
    assert JINJA.from_string(given["kisscluster_hash"]).render(found, kisscluster_resync_checksums=choice) is wanted


def test_upgrade_allows_a_boot_the_same_time_as_the_cluster() -> None:
    assert yaml.safe_load((ROLE / "defaults/main.yml").read_text())["upgrade_boot_seconds"] == BOOT_TIME

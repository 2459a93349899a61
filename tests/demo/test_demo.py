"""The demo without virtual machines. tests/virtual/test_real_stack.py plays it on them."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.config import load
from tests.demo import keep, real, simulated, story
from tests.demo.simulated import SimulatedStage
from tests.lab import build, setup
from tests.lab.pair import Dots

needs_namespaces = pytest.mark.needs("namespaces")
DEMO = "env PYTHONPATH=lib:. /usr/bin/python3 -B -m tests.demo"
NO_TUN = "test ! -d /dev/net || mount -t tmpfs none /dev/net"


@pytest.mark.long
@pytest.mark.parametrize(("command", "reason"), [
    pytest.param("unshare --map-user=65534 --map-group=65534 make demo", "you are not root", marks=needs_namespaces)
    if os.geteuid() == 0 else ("make demo", "you are not root"),
    pytest.param(f"setpriv --bounding-set=-sys_admin {DEMO}", "permits no namespaces", marks=needs_namespaces),
    pytest.param(f"unshare --mount sh -c '{NO_TUN}; {DEMO}'", "has no tun device", marks=needs_namespaces),
], ids=["user", "namespaces", "tun"])
def test_demo_falls_back_to_the_simulator_and_names_what_the_machine_lacks(command: str, reason: str) -> None:
    done = subprocess.run(command, shell=True, cwd=build.CHECKOUT, input="", capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert re.search(f"^The demo runs in the simulator, because .*{reason}", done.stdout, re.M)
    assert "Simulated:" in done.stdout and "web1 runs on node2" in done.stdout
    assert re.findall(r"^    (.) demo: this is", done.stdout, re.M) == ["●", "×", "●"]
    assert re.search(r"web1 ran on node2 3\.\d s after the power loss; no write lost", done.stdout)


def test_demo_times_out_only_when_no_new_event_occurs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulated, "PATIENCE", 8.0)
    stage = SimulatedStage()
    narrator = story.Narrator(stage)
    stage.start()
    narrator.wait_for_writes({"web1": "node1"})
    assert stage.now() - narrator.began > 8
    with pytest.raises(story.DemoError, match="nothing has happened for [89] s; expected: web1 runs on node2"):
        narrator.wait_for_writes({"web1": "node2"})


def test_lost_write_fails_the_demo(capsys: pytest.CaptureFixture[str]) -> None:
    stage = SimulatedStage()
    stage.world.judge.violated("web1: a write is missing")
    with pytest.raises(story.DemoError, match="web1: a write is missing"):
        story.play(story.Narrator(stage))
    assert "no write lost" not in capsys.readouterr().out


@pytest.mark.parametrize(("reported", "on_peer", "lost"), [(10, 10, False), (10, 9, True), (9, 9, False), (5, 8, True)])
def test_demo_reports_a_lost_write_unless_only_the_write_in_flight_is_missing_on_the_peer(
        reported: int, on_peer: int, lost: bool) -> None:
    """The dead node's disk has ten writes, and the guest has reported some of them."""
    nodes, dots = mock.Mock(), Dots()
    dots.add("node1")
    nodes.dots.return_value, nodes.acknowledged.return_value = dots, reported
    nodes.counter.side_effect = lambda node, vm: 10 if node == "node1" else on_peer
    stage = real.RealStage(nodes)
    stage.power("node1", False)
    assert bool(stage.lost) == lost


@pytest.mark.parametrize(("command", "deadtime"), [(0.05, 3), (1.3, 7), (4.0, 20), (500.0, 60)])
def test_demo_writes_a_valid_configuration_for_slow_and_fast_machines(
        tmp_path: Path, command: float, deadtime: int) -> None:
    file = tmp_path / "kisscluster.conf"
    file.write_text(setup.kisscluster_conf(**real.settings(real.deadtime_for(command))))
    assert load(str(file), mine="node1").deadtime == deadtime


@pytest.mark.parametrize(("line", "cables"), [
    ("unplug node2 lan", [("node2", "production", False)]),
    ("plug storage", [("node1", "storage", True), ("node2", "storage", True)]),
    ("unplug node3 lan", []),
])
def test_plug_and_unplug_at_the_demo_prompt_act_on_the_right_cables(
        line: str, cables: list[tuple[str, str, bool]]) -> None:
    nodes = mock.Mock()
    keep.run_command(nodes, mock.Mock(), line.split())
    assert [call.args for call in nodes.cable.call_args_list] == cables

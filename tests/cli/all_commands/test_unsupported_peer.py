"""Beside a living peer before 0.10, guests stay where they are, and every message names the step."""

import json
import os

import pytest

from tests.cli.node import DEAD, HEALTHY, SILENCE
from tests.cli.situations import make_healthy

STEP = ("node2 runs KISScluster 0.9, and this version needs 0.10 or later: guests stay where they are; "
        "install 0.10 on node2")
UNHEARD = str(SILENCE._replace(trace=True))  # as the first 0.1 is


@pytest.fixture
def node(node):
    make_healthy(node)
    node.facts({"peer/local/version": "0.9"})
    return node


def problems(node):
    return json.loads(node.call("kc-status", "--json").stdout)["problems"]


@pytest.mark.parametrize(("version", "links", "decision"), [
    ("0.9", HEALTHY, "hold"), ("0.1", UNHEARD, "hold"), ("0.9", DEAD, "all"),
    ("0.10", HEALTHY, "home"), ("0.10.1", HEALTHY, "home"), ("1.0", HEALTHY, "home"), (None, HEALTHY, "home")])
def test_only_a_living_peer_before_0_10_holds_the_guests(node, version, links, decision):
    node.facts({"peer/local/version": version, "links": links})
    assert node.call("kc-quorum").stdout.startswith(f"decision={decision} ")


def test_status_has_one_critical_line_with_the_step(node):
    os.utime(node.run / "peer/boot", (0, 0))
    [shown] = problems(node)
    assert shown["topic"] == "unsupported" and STEP in shown["text"] and "kisscluster_0.10_all.deb" in shown["command"]
    assert node.call("kc-check").returncode == 2


def test_maintenance_does_not_hide_the_step(node):
    node.facts({"local/maintenance": "yes 1"})
    assert any(STEP in shown["text"] for shown in problems(node))


def test_guest_that_is_down_waits_for_the_upgrade_or_a_typed_start(node):
    node.facts({"local/running/web1": None})
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/UpToDate r")
    assert ":web1" not in node.call("kc-failover").stdout
    [shown] = [shown for shown in problems(node) if shown["topic"] == "down"]
    assert "by itself until node2 is upgraded" in shown["text"] and shown["command"] == "kc-vm-start web1"


def test_guest_that_the_peer_leaves_to_this_node_is_started_by_hand(node):
    node.facts({"peer/local/standby": "yes 1", "peer/local/running/web2": None})
    node.drbd("web2", "Connected Secondary/Secondary UpToDate/UpToDate r")
    assert any("node2 is in standby" in shown["text"] for shown in problems(node))
    assert "start kc-vm@web2.service" in node.call("kc-vm-start", "-n", "web2", SYSTEMD_EXEC_PID="").stdout


@pytest.mark.parametrize("flag", ["local/standby", "peer/local/standby"])
def test_standby_moves_no_guest(node, flag):
    node.facts({flag: "yes 1"})
    assert ":web" not in node.call("kc-failover").stdout


@pytest.mark.parametrize(("line", "status"), [
    ("kc-migrate web1", 75), ("kc-migrate web2 --to node1", 75), ("kc-configure", 69)])
def test_typed_command_refuses_before_any_change(node, line, status):
    before = node.snapshot()
    done = node.call(*line.split(), SYSTEMD_EXEC_PID="")
    assert done.returncode == status and STEP in done.stderr
    assert node.snapshot() == before


def test_wait_for_a_standby_ends_at_once(node):
    done = node.call("kc-standby", "--wait", "on")
    assert done.returncode != 0 and STEP in done.stderr

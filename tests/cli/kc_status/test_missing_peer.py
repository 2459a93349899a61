"""kc-status on a node whose peer is not installed yet."""

import json
import subprocess

import pytest

from tests.cli.missing_peer import BLANK, mark_missing
from tests.cli.node import DEAD, HEALTHY, SILENCE, FakeNode, put

LINE = "node2 is not installed yet: nothing is mirrored"


def status_json(node: FakeNode) -> dict[str, object]:
    return dict(json.loads(node.call("kc-status", "--json").stdout))


def test_status_mentions_a_peer_that_is_not_installed_yet_in_one_line_without_an_alarm(alone: FakeNode) -> None:
    for links in (None, DEAD):
        if links:
            alone.links(links)
        done = alone.call("kc-status")
        assert done.returncode == 0, done.stdout
        assert done.stdout.splitlines()[:2] == ["● demo: this is node1", f"  decision  all: {LINE}"]
        assert [line.split()[-1] for line in done.stdout.splitlines()[3:]] == ["DISKS", *["UpToDate/Outdated"] * 2]
    assert alone.call("kc-check").stdout.startswith(f"OK - node1 is healthy; {LINE} |")


@pytest.mark.parametrize("evidence", ["heard", "heard before", "met", "another secret", "this node"])
def test_not_installed_setting_is_ignored_and_reported_if_the_peer_was_heard_or_it_names_this_node(
        alone: FakeNode, evidence: str) -> None:
    assert status_json(alone)["peer_missing"]
    alone.links({"heard": HEALTHY, "another secret": str(SILENCE._replace(secret=False))}.get(evidence, DEAD))
    if evidence == "heard before":
        alone.facts({"peer/boot": "ab" * 16})
    if evidence == "met":
        put(alone.lib / "met", "0.3")
    if evidence == "this node":
        mark_missing(alone, "node1")
    found = status_json(alone)
    assert not found["peer_missing"] and not found["healthy"]
    (command,) = [line for line in alone.call("kc-status").stdout.splitlines() if line.startswith("    sed ")]
    subprocess.run(command, shell=True, check=True)
    assert "as missing" not in alone.call("kc-status").stdout


def test_setting_that_marks_an_unknown_node_as_not_installed_is_a_configuration_error(alone: FakeNode) -> None:
    mark_missing(alone, "node3")
    done = alone.call("kc-status")
    assert done.returncode == 78 and "key missing, value 'node3': expected node1 or node2" in done.stderr


def test_status_of_a_node_without_a_peer_offers_the_command_that_makes_a_blank_disk_usable(alone: FakeNode) -> None:
    alone.drbd("web1", BLANK)
    alone.facts({"local/running/web1": None})
    alone.ahead("web1").unlink()
    done = alone.call("kc-status")
    assert done.returncode == 1 and done.stdout.endswith("[down]\n    kc-adjust --first-copy web1\n")

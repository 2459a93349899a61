"""kc-log, with stubs for journalctl and ssh that print a container's recorded journal."""

import json
import os
import re
import time
from pathlib import Path

import pytest

from tests.cli.node import DEAD, FakeNode, within

SAMPLE = Path(__file__).parents[1] / "samples/journal"
SSH = """\
#!/bin/bash
for word; do case $word in root@*) address=${{word#root@}} ;; esac; done
echo "$address" >> {base}/asked
if test -e {base}/down.$address; then echo "ssh: $address: no route" >&2; exit 255; fi
echo Welcome; echo Welcome >&2; printf 'to node2: '
THERE=yes exec sh -c "${{@: -1}}"
"""
WHEN = ["--since", "2026-12-21 00:00 UTC", "--until", "2026-12-22 00:00 UTC"]


@pytest.fixture
def pair(node: FakeNode) -> FakeNode:
    """Both journals are the sample, but for one line that only the other node has."""
    (node.base / "bin/ssh").write_text(SSH.format(base=node.base))
    there = {"SYSLOG_IDENTIFIER": "kc-failover", "_UID": "0", "__REALTIME_TIMESTAMP": "1797855150500000",
             "MESSAGE": "kc-failover: start web2: it belongs here: x"}
    (node.base / "there").write_text(json.dumps(there) + "\n")
    node.answer("journalctl", "-q", f"""
        case "$*" in *list-boots*) head -n 1 {SAMPLE}; exit ;; esac
        {{ tail -n +2 {SAMPLE}; test -z "$THERE" || cat {node.base}/there; }} | tac
    """)
    return node


def test_log_merges_the_journals_of_both_nodes_in_time_order(pair: FakeNode) -> None:
    done = pair.call("kc-log", "-v", *WHEN, TZ="UTC")
    assert (done.returncode, done.stderr) == (0, "")
    lines = done.stdout.splitlines()
    assert lines[0] == "2026-12-21 12:12:25 node1 the node boots"
    assert "2026-12-21 12:12:30 node2 web2: start requested: x" in lines
    assert lines == sorted(lines, key=lambda line: line[:19]) and len(lines) == 2 * 13 + 1
    calls = [line for line in pair.called() if "json" in line]
    assert len(calls) == 2 and len(set(calls)) == 1
    assert (pair.base / "asked").read_text() == "10.0.0.2\n"


def test_log_merges_the_steps_of_a_start_except_for_json(pair: FakeNode) -> None:
    lines = [line[20:] for line in pair.call("kc-log", *WHEN).stdout.splitlines()]
    assert [line for line in lines if line.startswith("node2 web")] == [
        "node2 web2: start requested, but no start is logged: x", "node2 web1: started: both nodes are well"]
    assert len(json.loads(pair.call("kc-log", "--json", *WHEN).stdout)["events"]) == 2 * 13 + 1


def test_log_with_a_guest_name_leaves_out_other_guests(pair: FakeNode) -> None:
    events = json.loads(pair.call("kc-log", "--json", "web2", *WHEN).stdout)["events"]
    assert {event["vm"] for event in events} == {"", "web2"}
    assert [event for event in events if event["vm"]] == [
        {"time": 1797855150.5, "node": "node2", "vm": "web2", "text": "start requested: x", "times": 1}]


def test_log_shows_only_the_requested_period(pair: FakeNode) -> None:
    """Earlier lines are read only to interpret the later ones."""
    done = pair.call("kc-log", "--since", "2026-12-21 12:18 UTC", "--until", "2026-12-21 12:19 UTC", TZ="UTC")
    assert done.stdout and all(" 12:18:" in line for line in done.stdout.splitlines())
    assert "--since=@1797854580 --until=@1797855540 " in pair.called()[-1]


def test_log_accepts_a_relative_time_such_as_minus_10min(pair: FakeNode) -> None:
    """journalctl has the same syntax. The 900 seconds before that time are read too."""
    done = pair.call("kc-log", "--since", "-10min", "--until", "-5min", "web1")
    since, until = (float(time) for time in re.findall(r"--(?:since|until)=@([0-9.]+)", pair.called()[-1]))
    assert done.returncode == 0 and 1199 <= until - since <= 1201


def test_log_uses_the_lan_when_the_storage_link_is_down(pair: FakeNode) -> None:
    (pair.base / "down.10.0.0.2").touch()
    done = pair.call("kc-log", *WHEN)
    assert (done.returncode, done.stderr) == (0, "") and " node2 " in done.stdout


@pytest.mark.clock(None)  # kc-log asks systemd-analyze for the end of the period
def test_log_shows_what_this_node_knows_of_an_unreachable_peer(pair: FakeNode) -> None:
    for address in ("10.0.0.2", "192.0.2.12"):
        (pair.base / f"down.{address}").touch()
    begun = time.time()
    pair.links(f"{DEAD} silence={time.clock_gettime(time.CLOCK_BOOTTIME) - 60:.3f}")
    pair.facts({"peer/decision": "home both nodes are healthy", "peer/local/running/web2": "", "peer/local/off/db": ""})
    for name in ("decision", "local/running/web2"):
        os.utime(pair.run / "peer" / name, (1797855400, 1797855400))
    done = pair.call("kc-log", "--json", *WHEN[:2])
    why = "ssh: 10.0.0.2: no route; ssh: 192.0.2.12: no route"
    assert done.stderr == f"kc-log: warning: node2 is unreachable ({why}): showing what node1 knows\n"
    result = json.loads(done.stdout)
    assert (done.returncode, result["nodes"], len(result["warnings"])) == (0, ["node1"], 1)
    events = {event["text"]: event for event in result["events"] if event["node"] == "node2"}
    runs = events["runs (heard here)"]
    assert (runs["vm"], round(runs["time"])) == ("web2", 1797855400)
    assert "each guest belongs on its home node: both nodes are healthy (heard here)" in events
    assert abs(events["has fallen silent"]["time"] - (begun - 60)) < 1 + time.time() - begun


@pytest.mark.needs("root")
def test_log_prints_the_warnings_of_journalctl(pair: FakeNode) -> None:
    pair.answer("journalctl", "-q", "echo 'No journal files were opened' >&2")
    done = pair.call("kc-log", *WHEN)
    assert "node1: No journal files were opened" in done.stderr and "nothing happened" in done.stderr


def test_log_only_warns_if_journalctl_hangs_on_the_peer_but_fails_if_it_hangs_locally(pair: FakeNode) -> None:
    pair.answer("journalctl", "-q", 'test -z "$THERE" || exec sleep 60')
    done = pair.call("kc-log", *within(1), *WHEN)
    assert done.returncode == 0 and "node2 is unreachable (ssh: did not end within " in done.stderr
    pair.answer("journalctl", "-q", 'exec sleep 60')
    assert pair.call("kc-log", "--timeout", "1", *WHEN).returncode == 124


def test_journal_that_is_too_long_is_cut_with_a_warning(pair: FakeNode) -> None:
    """A guest can log as much as it likes. No event is shown for the missing period."""
    noise = json.dumps({"SYSLOG_IDENTIFIER": "kc-vm", "_SYSTEMD_UNIT": "kc-vm@web1.service", "MESSAGE": "x" * 4000,
                        "__REALTIME_TIMESTAMP": "1797860000000000"})
    pair.answer("journalctl", "-q", f"""
        case "$*" in *list-boots*) head -n 1 {SAMPLE}; exit ;; esac
        yes '{noise}' | head -n 2000; tac {SAMPLE}
    """)
    done = pair.call("kc-log", *WHEN, TZ="UTC")
    assert done.stderr.count("its journal is too long and is shown from 2026-12-21 13:33:20 on") == 2
    assert done.returncode == 0 and len(done.stdout.splitlines()) == 2 and "the node" not in done.stdout


def test_slow_journal_is_shown_as_far_as_it_was_read(pair: FakeNode) -> None:
    pair.answer("journalctl", "-q", f"""
        case "$*" in *list-boots*) head -n 1 {SAMPLE}; exit ;; esac
        tac {SAMPLE} | head -n 20; printf '{{"half'; exec sleep 60
    """)
    done = pair.call("kc-log", *within(4), *WHEN, TZ="UTC")
    assert done.returncode == 0 and done.stderr.count("its journal is too long and is shown from 2026-12-21 ") == 2
    assert done.stdout


@pytest.mark.parametrize("args", [["--since", "nonsense"], ["--until", ""], ["../web1"]])
def test_log_rejects_an_invalid_time_or_guest_name(pair: FakeNode, args: list[str]) -> None:
    done = pair.call("kc-log", *args)
    assert (done.returncode, done.stdout) == (2, "") and "expected" in done.stderr

"""kc-vm-stop and kc-vm-start with several guests."""

import json
import subprocess

import pytest

from kisscluster.cluster.commands import kc_vm_stop
from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.node import FakeNode, put, until
from tests.cli.ssh_peer import add_peer

BOTH = pytest.mark.parametrize("command", ["kc-vm-start", "kc-vm-stop"])


def define(node: FakeNode, name: str, lines: str = "") -> None:
    put(node.etc / f"vm/{name}.conf", f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n{lines}")


def run_here(node: FakeNode, *names: str) -> None:
    for name in names:
        define(node, name)
        node.drbd(name, PRIMARY)
        node.facts({f"local/running/{name}": ""})


def run_on_peer(node: FakeNode) -> None:
    node.drbd("web2", SECONDARY)
    node.facts({"peer/local/running/web2": ""})


def confirm(node: FakeNode, *names: str) -> None:
    """The peer knows of these stops at once."""
    node.facts({f"{whose}local/stopped/{name}": "yes 1" for name in names for whose in ("", "peer/")})


@BOTH
@pytest.mark.parametrize(("names", "status"), [(["wbe2", "a b"], 78), (["a b", "wbe2"], 2)])
def test_nothing_happens_if_a_name_is_wrong(node: FakeNode, command: str, names: list[str], status: int) -> None:
    before = node.snapshot()
    done = node.call(command, "web1", *names)
    assert (done.returncode, done.stdout, node.called(), node.snapshot()) == (status, "", [], before)
    assert "did you mean web2?" in done.stderr and "'a b': expected a guest's name" in done.stderr


@pytest.mark.parametrize("line", ["kc-vm-start --direct", "kc-vm-stop --direct", "kc-vm-stop --ended",
                                  "kc-vm-stop --failed"])
def test_options_of_the_units_take_one_guest(node: FakeNode, line: str) -> None:
    done = node.call(*line.split(), "web1", "web2")
    assert (done.returncode, node.called()) == (2, []) and "expected one guest" in done.stderr


@BOTH
def test_dry_run_changes_nothing(node: FakeNode, command: str) -> None:
    run_here(node, "web1", "web3")
    before = node.snapshot()
    done = node.call(command, "web1", "-n", "web3")
    assert done.returncode == 0 and node.snapshot() == before, done.stderr
    assert all(f"systemctl {command[6:]} kc-vm@{name}.service" in done.stdout for name in ("web1", "web3"))


def test_guests_of_both_nodes_stop_side_by_side_and_each_is_reported_when_it_ends(node: FakeNode) -> None:
    run_here(node, "web1", "web3")
    run_on_peer(node)
    node.confirms = True
    with node.started("kc-vm-stop", "web1", "web2", "web3", stderr=subprocess.PIPE) as process:
        queued = "systemctl --no-block stop kc-vm@web1.service kc-vm@web3.service\n"
        until(lambda: node.log.exists() and queued in node.log.read_text())
        assert sorted(flag.name for flag in (node.lib / "words/stopped").iterdir()) == ["web1", "web2", "web3"]
        for name, whose in (("web3", "local"), ("web2", "peer/local"), ("web1", "local")):
            assert process.poll() is None
            node.facts({f"{whose}/running/{name}": None})
            assert process.stderr.readline().decode().startswith(f"kc-vm-stop: {name} stays stopped")
        assert process.wait(60) == 0


def test_guest_that_does_not_stop_hides_no_other(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kc_vm_stop, "stop_duration", lambda _: 0.0)
    monkeypatch.setattr(kc_vm_stop, "LAST_WAIT", 0.0)
    run_on_peer(node)
    confirm(node, "web1", "web2")
    done = node.call("kc-vm-stop", "--json", "--timeout", "0.2", "web2", "web1", "web1")
    why = "web2 has not stopped within 0.2 s: see kc-status"
    assert (done.returncode, json.loads(done.stdout)) == (124, {
        "vms": [{"vm": "web1", "running": "no"}], "failed": {"web2": why},
        "error": f"{why}\nthe stop has failed for: web2"})


def test_stop_does_not_wait_for_a_guest_that_was_started_meanwhile(node: FakeNode) -> None:
    run_here(node, "web1")
    confirm(node, "web1", "web2")
    node.answer("systemctl", "--no-block", f"echo no 2 > {node.run}/local/stopped/web1")
    done = node.call("kc-vm-stop", "--timeout", "1000", "web1", "web2")
    assert (done.returncode, done.stdout) == (75, "vm=web2 running=no\n")
    assert "systemctl stop kc-vm@web1.service" not in node.called()


def test_guests_start_by_their_order_and_the_first_named_failure_gives_the_status(node: FakeNode) -> None:
    for name, order in (("web1", 3), ("web3", 1), ("web4", 2)):
        define(node, name, f"order = {order}")
        node.drbd(name, SECONDARY.replace("/Primary", "/Secondary"))
    node.facts({"local/unfinished/web4": "yes 1 node1 kc-restore web4"})
    node.answer("systemctl", "start", 'case $2 in *web3*) echo broken >&2; exit 1 ;; esac')
    with node.qemu():
        done = node.call("kc-vm-start", "web1", "web4", "web3")
    assert (done.returncode, done.stdout) == (107, "vm=web3 running=no\nvm=web1 running=node1\n")
    assert "web3: broken" in done.stderr and "web4: its disks are partly overwritten" in done.stderr
    assert done.stderr.endswith("the start has failed for: web4, web3\n")


def typed(node: FakeNode, *words: str) -> subprocess.CompletedProcess[str]:
    """Without --config, which keeps a command on this node."""
    with node.beating():
        return subprocess.run(words, env=node.environment(), input="", capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize(("script", "status", "result"), [
    ("""echo '{"vm": "web2", "running": "no", "warnings": ["late"]}'""", 0, {"failed": {}, "warnings": ["late"]}),
    ("""echo '{"error": "busy"}'; echo kc-vm-stop: busy >&2; exit 75""", 75, {"failed": {"web2": "busy"}}),
    ("exit 255", 69, {"failed": {"web2": "web2: node2 has reported no result (exit status 255): see kc-status"}}),
])
def test_peer_gets_one_guest_and_its_result_becomes_part_of_ours(node: FakeNode, script, status, result) -> None:
    run_on_peer(node)
    confirm(node, "web1")
    add_peer(node, "kc-vm-stop", script)
    done = typed(node, "kc-vm-stop", "--json", "--anywhere", "web2", "--now", "web1")
    answer = json.loads(done.stdout)
    assert done.returncode == status and answer.items() >= result.items()
    assert done.stderr.count("busy") == (status == 75)
    assert [one["vm"] for one in answer["vms"]] == (["web1"] if status else ["web2", "web1"])
    assert [line for line in node.called() if "node2" in line] == ["node2: kc-vm-stop --json --now web2"]


def test_script_without_anywhere_gets_the_command_for_the_peers_guest_only(node: FakeNode) -> None:
    run_on_peer(node)
    confirm(node, "web1")
    add_peer(node, "kc-vm-stop")
    done = typed(node, "kc-vm-stop", "--now", "web2", "web1")
    assert (done.returncode, done.stdout) == (1, "vm=web1 running=no\n")
    assert "ssh -t node2 kc-vm-stop --now web2\n" in done.stderr and "--anywhere" in done.stderr


def test_each_guests_reason_names_the_nodes_as_the_error_does(node: FakeNode) -> None:
    define(node, "web3")
    node.facts({"pending/web1": "this node lacks something", "pending/web3": "this node lacks something"})
    node.answer("systemctl", "start", "exit 1")
    answer = json.loads(node.call("kc-vm-start", "--json", "web1", "web3").stdout)
    assert answer["failed"]["web1"] == "web1: node1 lacks something" and answer["failed"]["web1"] in answer["error"]

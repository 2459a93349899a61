"""kc-status, kc-keygen."""

import json
import os
import re
import stat
import time
from pathlib import Path

import pytest

from kisscluster import VERSION
from tests.cli.node import DEAD, ISOLATED, FakeNode, put

RUNS = "Connected Primary/Secondary UpToDate/UpToDate r"


def healthy(node: FakeNode) -> None:
    node.drbd("web1", RUNS)
    node.drbd("web2", "Connected Secondary/Primary UpToDate/UpToDate r")
    node.facts({"local/running/web1": "", "peer/local/running/web2": "", "peer/drbd/web2": RUNS})


def test_healthy(node: FakeNode) -> None:
    healthy(node)
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "web1  node1  node1" in done.stdout and "web2  node2  node2" in done.stdout
    assert "\x1b" not in done.stdout
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is True and facts["problems"] == [] and facts["votes"] == 3
    assert [vm["runs_on"] for vm in facts["vms"]] == ["node1", "node2"]
    assert node.call("kc-status", "-q").stdout == ""


def test_dead_peer_and_stale_copy_are_told_with_a_command(node: FakeNode) -> None:
    healthy(node)
    node.links(DEAD)
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    node.drbd("web2", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "node2 is dead" in done.stdout
    assert "! web2: not running: its disk on node1 may lack what node2 wrote last; switch node2 on, or" in done.stdout
    assert "kc-resolve web2" in done.stdout


def test_a_dead_peer_is_one_line_however_many_guests_it_had(node: FakeNode) -> None:
    healthy(node)
    node.links(DEAD)
    node.facts({"local/running/web2": ""})
    for vm in ("web1", "web2"):
        node.drbd(vm, "WFConnection Primary/Unknown UpToDate/Outdated r")
    done = node.call("kc-status")
    assert done.returncode == 1
    (told,) = [line for line in done.stdout.splitlines() if line[0] == "!"]
    assert told.startswith("! pair: ") and told.endswith(" [peer]")
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is False
    (follows,) = facts["vms"][0]["wrong"]
    assert follows and follows not in done.stdout


def test_a_failed_disk_is_named_with_the_way_to_a_new_one(node: FakeNode) -> None:
    healthy(node)
    for vm in ("web1", "web2"):
        node.drbd(vm, RUNS.replace("UpToDate/UpToDate", "UpToDate/Diskless"))
        node.ahead(vm).write_text("")
    node.facts({"local/running/web2": "", "peer/local/running/web2": None})
    told = node.call("kc-status").stdout
    assert told.endswith(
        "! web1, web2: its disk on node2 has failed; replace it: see /usr/share/doc/kisscluster/replace.md"
        " [disk]\n")


def test_a_disk_without_meta_data_was_never_initialised(node: FakeNode) -> None:
    """And has not failed."""
    node.drbd("web1", "Connected Secondary/Secondary Diskless/UpToDate r")
    node.answer("drbdadm", "get-gi", "exit 1")
    assert "web1: its disk was never initialised" in node.call("kc-rehearse", "web1").stderr
    told = node.call("kc-status").stdout
    assert "! web1: could not start on node1: its disk was never initialised [disk]\n    drbdadm create-md " in told
    assert "has failed" not in told


@pytest.mark.parametrize("up", [False, True])
def test_a_new_disk_comes_with_what_fills_it_and_nothing_else(node: FakeNode, up: bool) -> None:
    """Whether DRBD is up on it or not; on the volume that is missing there can be no meta-data."""
    disk = node.base / "disks/web1"
    node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    if not up:
        (node.base / "proc").write_text("version: 8.4.11 (api:1/proto:86-101)\n")
    node.answer("drbdadm", "sh-ll-dev", f"echo {disk}")
    node.answer("drbdadm", "get-gi", "exit 20")

    def told() -> str:
        node.call("kc-rehearse", "web1")
        (found,) = re.findall(r"^! web1: (.*\n(?:    .*\n)*)", node.call("kc-status").stdout, re.M)
        return str(found).removeprefix("could not start on node1: ")

    which = "the command shows which disk is empty: name it in the inventory and install again, or type vgcreate"
    assert told() == f"there is no {disk}; {which} [disk]\n    lsblk --fs; vgs\n"
    disk.parent.mkdir()
    assert "--size $(ssh node2 blockdev " in told()
    definitions = node.etc / "definitions"
    (definitions / "vm").mkdir(parents=True)
    (definitions / "numbers.yml").write_text("web1: {}\n")
    assert told().endswith(f"is not there [disk]\n    cd {definitions} && git checkout $(git log -1 --diff-filter=AMT "
                           "--format=%h -- vm/web1.yml) -- vm/web1.yml && kc-configure\n")
    (definitions / "vm/web1.yml").write_text("memory: 64\n")
    assert told() == "its volume is not there [disk]\n    kc-configure\n"
    disk.touch()
    node.answer("drbdadm", "get-gi", "exit 1")
    assert told() == "its disk was never initialised [disk]\n    drbdadm create-md web1 && kc-adjust -v web1\n"


@pytest.mark.parametrize("disk", ["/dev/no-disk1", "/dev/disk/by-id/none", "/dev/mapper/vg0-web1"])
def test_no_volume_is_offered_for_a_device_that_is_none(node: FakeNode, disk: str) -> None:
    node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    node.answer("drbdadm", "sh-ll-dev", f"echo {disk}")
    node.call("kc-rehearse", "web1")
    told = node.call("kc-status").stdout
    assert f"there is no {disk}; " in told and "lvcreate" not in told


def test_a_deleted_definition_is_told_and_is_no_alarm(node: FakeNode) -> None:
    """A guest that is about to be renamed has one."""
    healthy(node)
    definitions = node.etc / "definitions"
    (definitions / "vm").mkdir(parents=True)
    (definitions / "numbers.yml").write_text("web1: {}\n")
    done = node.call("kc-status")
    assert done.returncode == 0
    assert "! web1: its definition was deleted: it gets no second copy on a new disk [definition]\n" in done.stdout
    (definitions / "vm/shop.yml").write_text("was: web1\n")
    assert "deleted" not in node.call("kc-status").stdout


def test_isolated_node_gives_no_dangerous_advice(node: FakeNode) -> None:
    """What runs well on the other node must not be started here by a tired human."""
    node.links(ISOLATED)
    node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "--force" not in done.stdout and "/ahead/" not in done.stdout
    assert "kc-fence --confirm" in done.stdout


def test_stopped_by_a_person_is_as_it_should_be(node: FakeNode) -> None:
    healthy(node)
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/UpToDate r")
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "stopped by the administrator" in done.stdout


def test_no_heartbeat(node: FakeNode) -> None:
    import subprocess
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-status"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 1
    assert "kc-heartbeat is not running" in done.stdout and "systemctl restart kc-heartbeat" in done.stdout


def test_bad_vm_file_is_shown(node: FakeNode) -> None:
    healthy(node)
    (node.etc / "vm/bad.conf").write_text("node = node1")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "bad.conf" in done.stdout


def test_keygen_never_overwrites(node: FakeNode) -> None:
    assert node.call("kc-keygen", "-n").returncode == 0
    file = node.etc / "secret"
    assert not file.exists()
    assert node.call("kc-keygen").returncode == 0
    key = file.read_text()
    assert len(key.strip()) == 64 and stat.S_IMODE(file.stat().st_mode) == 0o600
    done = node.call("kc-keygen")
    assert done.returncode == 107 and file.read_text() == key
    assert [path.name for path in node.etc.iterdir() if "secret" in path.name] == ["secret"]


@pytest.mark.parametrize(("peers", "words"), [(VERSION, ""), ("0.1", "0.1 on node2; copy that package"),
                                              (None, "older than 0.2 on node2; copy that package")])
def test_different_versions_are_told_after_an_hour(node: FakeNode, peers: str | None, words: str) -> None:
    healthy(node)
    node.facts({"peer/local/version": peers} if peers else {})
    assert node.call("kc-status").returncode == 0
    assert node.call("kc-check").returncode == 0
    os.utime(node.run / "peer/boot", (0, time.time() - 3601))
    done = node.call("kc-status")
    assert done.returncode == bool(words) and words in done.stdout
    assert ("apt install ./kisscluster_" in done.stdout) is bool(words)
    assert node.call("kc-check").returncode == bool(words)


def test_a_card_that_may_answer_for_a_dead_peer_is_told_with_a_command(node: FakeNode) -> None:
    node.links(DEAD.replace("trace=down", "trace=up"))
    for vm in ("web1", "web2"):
        node.drbd(vm, "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    done = node.call("kc-status")
    assert "or node2 is off, and its network card answers" in done.stdout and "kc-fence --confirm" in done.stdout


def test_a_known_card_is_told_and_is_no_trouble(node: FakeNode) -> None:
    healthy(node)
    node.facts({"peer/card/production": "52:54:00:00:00:01 always"})
    done = node.call("kc-status")
    assert done.returncode == 0 and "node2's network card on the production network answers" in done.stdout


def test_other_machines_with_the_secret_are_named_with_what_ends_them(node: FakeNode) -> None:
    """By whichever node has heard them."""
    healthy(node)
    for file in ("peer/duplicates", "peer/local/duplicates"):
        node.facts({file: "02:0b:00:00:00:01 as node2 on the production network"})
        done = node.call("kc-status")
        assert done.returncode == 1 and "02:0b:00:00:00:01 as node2" in done.stdout and "secret.new" in done.stdout
        (node.run / file).unlink()


def test_a_machine_whose_place_is_taken_says_so(node: FakeNode) -> None:
    healthy(node)
    node.links(f"{DEAD} member=no")
    node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    done = node.call("kc-status")
    assert "! web2: not running: another machine holds node1's place" in done.stdout
    assert "[duplicate]" in done.stdout and "kc-resolve" not in done.stdout and "--confirm" not in done.stdout
    assert node.call("kc-promote", "web2").returncode == 75


def test_what_is_known_of_cards_is_kept(node: FakeNode) -> None:
    node.facts({"peer/card/production": "52:54:00:00:00:01 always"})
    for _ in range(2):                                         # the first writes a new decision, and leaves it at that
        node.call("kc-quorum")
    assert (node.lib / "card/production").read_text() == "52:54:00:00:00:01 always\n"


@pytest.mark.parametrize(("alone", "shown"), [(True, "5 MiB"), (False, "")])
def test_how_much_differs_is_known_to_who_writes(node: FakeNode, alone: bool, shown: str) -> None:
    """The other node has counted nothing of it."""
    healthy(node)
    node.drbd("web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r", oos=5000)
    if alone:
        node.ahead("web1").write_text("")
    assert json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["differs"] == shown


def test_a_degraded_array_is_a_warning_on_both_nodes(node: FakeNode) -> None:
    healthy(node)
    node.call("kc-keygen")
    samples, mdstat = Path(__file__).parents[1] / "samples/mdstat", node.base / "root/proc/mdstat"
    put(mdstat, (samples / "failed").read_text())
    node.call("kc-quorum")
    done, command = node.call("kc-status"), "[raid]\n    cat /proc/mdstat; mdadm --detail /dev/md0\n"
    assert done.returncode == 1 and "a software RAID is degraded: md0; replace the" in done.stdout
    assert command in done.stdout and node.call("kc-check").stdout.startswith("WARNING - node1: a software RAID")
    published = (node.run / "local/wrong/raid").read_text().strip()
    put(mdstat, (samples / "replaced").read_text())
    node.call("kc-quorum")
    assert node.call("kc-status").returncode == 0
    node.facts({"peer/local/wrong/raid": published})
    done = node.call("kc-status")
    assert "! node2: a software RAID is degraded: md0" in done.stdout and f"type on node2 {command}" in done.stdout

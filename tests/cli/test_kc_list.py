"""kc-list asks the agents of the local guests, and the peer's kc-list for the others."""

import json
import os
import pty
import re
import subprocess
import time
from pathlib import Path

import pytest

from kisscluster.base.clock import format_time
from kisscluster.base.config import load, load_vm
from kisscluster.monitoring.status.guest_details import display_address
from tests.cli.busy_process import busy_guest
from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.forked import LONGEST
from tests.cli.node import DEAD, LOG_IN, FakeNode, put
from tests.unit.hypervisor.fake_agent import card, reply, serving, with_sync
from tests.unit.hypervisor.fake_qemu import serving_qmp

PEER_LIST = {"vms": [{"name": "web2", "addresses": ["192.0.2.32"]}]}


@pytest.fixture
def pair(node: FakeNode) -> FakeNode:
    node.drbd("web1", PRIMARY)
    node.drbd("web2", SECONDARY)
    node.facts({"local/running/web1": "", "peer/local/running/web2": ""})
    web1 = "node = node1\nmemory = 2048\ncpus = 4\nmac = 02:00:c0:ff:ee:04\nbridge = br0\n"
    (node.etc / "vm/web1.conf").write_text(web1)
    (node.etc / "vm/old.conf").write_text("node = node2\nmemory = 512\ncpus = 1\nbridge = br0\n")
    node.facts({"local/stopped/old": "yes 1"})
    peer_answers(node, f"echo '{json.dumps(PEER_LIST)}'")
    vgs(node, f"echo '  vg0|{500 << 30}'; echo '  node1-vg|0'")
    return node


def vgs(node: FakeNode, script: str) -> None:
    (node.base / "bin/vgs").write_text(f"#!/bin/sh\necho vgs >> {node.log}\n{script}\n")
    (node.base / "bin/vgs").chmod(0o755)


def peer_answers(node: FakeNode, script: str) -> None:
    """Set the script that answers an ssh to the peer."""
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\necho \"$*\" >> {node.base}/asked\n{LOG_IN}\n{script}\n")


def test_list_shows_the_guests_of_both_nodes_with_their_addresses(pair: FakeNode) -> None:
    where = pair.run / "vm/web1"
    where.mkdir(parents=True)
    ports = {"query-chardev": [{"label": "agent", "frontend-open": True}]}
    with serving_qmp(where / "qmp", lambda command: ports.get(command, {})), \
            serving(where / "agent",
                    with_sync(lambda *_: reply([card("02:00:c0:ff:ee:04", "192.0.2.31", "2001:db8::31")]))):
        done = pair.call("kc-list")
        here = json.loads(pair.call("kc-list", "--here", "--json").stdout)["vms"]
    assert (done.returncode, done.stderr) == (0, "")
    assert [line.split() for line in done.stdout.splitlines()] == [
        ["VM", "RUNS", "ON", "STATE", "MEMORY", "CPUS", "ADDRESSES"], ["old", "-", "stopped", "512M", "1"],
        ["web1", "node1", "running", "2G", "4", "192.0.2.31", "2001:db8::31"],
        ["web2", "node2", "running", "64M", "1", "192.0.2.32"]]
    assert here == [{"name": "web1", "home": "node1", "runs_on": "node1", "state": "running", "memory": 2048, "cpus": 4,
                     "uuid": "77656231-0000-8000-8000-000000000000", "mac": ["02:00:c0:ff:ee:04"],
                     "addresses": ["192.0.2.31", "2001:db8::31"], "disks": [], "cpu_percent": None, "disk_rate": None,
                     "network_rate": None, "may_run_on": ""}]
    asked = Path(pair.base / "asked").read_text()
    assert " root@10.0.0.2 " in asked and asked.endswith(" kc-list --here --json'\n")


@pytest.mark.parametrize("script", ["echo kc-list: not found >&2; exit 127", "echo '[]'", "echo '{\"vms\": [7]}'"])
def test_list_warns_if_the_peer_does_not_report_its_guests_addresses(pair: FakeNode, script: str) -> None:
    peer_answers(pair, script)
    done = pair.call("kc-list")
    assert done.returncode == 0 and "web2  node2    running  64M     1\n" in done.stdout
    assert "node2 did not report the addresses of its guests" in done.stderr


def test_list_does_not_ask_a_dead_peer(pair: FakeNode) -> None:
    pair.links(DEAD)
    assert pair.call("kc-list").returncode == 0
    assert not (pair.base / "asked").exists()


def long_lines(node: FakeNode, gib: int = 8) -> tuple[list[str], str]:
    """The lines of kc-list on a terminal, with single blanks, and its messages."""
    (node.base / "meminfo").write_text(f"MemTotal: {gib << 20} kB\n")
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0), open(theirs, "wb") as terminal, node.beating():
        done = subprocess.run(node.argv("kc-list"), stdout=terminal, stderr=subprocess.PIPE, text=True, check=True,
                              env=node.environment() | {"KC_MEMINFO": str(node.base / "meminfo")})
        terminal.write(b"END")
        terminal.flush()
        text = b""
        while not text.endswith(b"END"):
            text += os.read(ours, 4096)
    return [" ".join(line.split()) for line in text.decode().splitlines()[:-1]], done.stderr


def test_list_on_a_terminal_shows_disks_load_and_free_resources(pair: FakeNode) -> None:
    for device, size in zip(pair.volumes("web2", {0: 4, 1: 4, 100: 4}, 900).values(), (20 << 30, 3 << 39, 1 << 20),
                            strict=True):
        os.truncate(device, size)
    (pair.base / "proc").write_text((pair.base / "proc").read_text().replace("ry/Secondary", "ry/Primary")
                                    .replace("Primary/Primary", "Primary/Secondary"))
    pair.facts({"peer/local/memory": "4096 0"})
    web2 = {"name": "web2", "addresses": ["192.0.2.32"], "cpu_percent": 93, "disk_rate": 5 << 20, "network_rate": 0}
    peer_answers(pair, f"echo '{json.dumps({'vms': [web2], 'disk_left': {'vg0': {'node2': 300 << 10}}})}'")
    lines, messages = long_lines(pair)
    assert (lines, messages) == ([
        "VM RUNS ON STATE MEMORY CPUS DISKS LOAD DISK/s NET/s ADDRESSES", "old - stopped 512M 1 ? - - -",
        "web1 node1 running 2G 4 ? ? ? ?", "web2 node2 running 64M 1 20G+1.5T 93% 5M 0 192.0.2.32", "",
        "LEFT FOR A NEW GUEST ON node1 ON node2", "memory 1.4G 5.3G 1.4G", "disk in vg0 300G 499G 300G",
        "The memory of stopped guests is not counted."], "")
    assert "memory 0 lacks 480M 1.4G" in long_lines(pair, gib=2)[0]


def test_status_warns_about_memory_only_if_a_new_guest_needs_more_than_kc_list_shows_as_free(pair: FakeNode) -> None:
    (pair.base / "meminfo").write_text(f"MemTotal: {256 << 20} kB\n")
    meminfo = str(pair.base / "meminfo")
    left = json.loads(pair.call("kc-list", "--json", KC_MEMINFO=meminfo).stdout)["memory_left"]
    assert left["node2"] is None
    for more, warns in ((0, False), (1, True)):
        (pair.etc / "vm/new.conf").write_text(f"node = node1\nmemory = {left['node1'] + more}\ncpus = 1\nbridge = br0")
        assert ("[room]" in pair.call("kc-status", KC_MEMINFO=meminfo).stdout) is warns


def test_list_shows_the_load_of_a_busy_guest(pair: FakeNode) -> None:
    with busy_guest(pair, "web1"):
        (row,) = json.loads(pair.call("kc-list", "--here", "--json").stdout)["vms"]
    assert 0 < row["cpu_percent"] <= 110 and row["network_rate"] == 0


def test_list_shows_the_load_of_guests_as_unknown_if_the_peer_reports_none(pair: FakeNode) -> None:
    lines, messages = long_lines(pair)
    assert "web2 node2 running 64M 1 ? ? ? ? 192.0.2.32" in lines and "systemd-cgtop" in messages
    assert "disk in vg0 at most 499G 499G ?" in lines and "memory at most 5.3G 5.3G ?" in lines


def test_list_shows_a_guest_that_qemu_has_halted_as_frozen(pair: FakeNode) -> None:
    pair.facts({"local/halted/web1": "io-error"})
    listed = json.loads(pair.call("kc-list", "--json").stdout)["vms"]
    assert {vm["name"]: vm["state"] for vm in listed} == {"web1": "frozen", "web2": "running", "old": "stopped"}


def test_list_does_not_show_a_guest_as_moving_after_the_peer_died_during_its_migration(pair: FakeNode) -> None:
    pair.facts({"peer/local/incoming/web1": "16010 ready"})
    assert "moving" in pair.call("kc-list", "--here").stdout
    pair.links(DEAD)
    assert [vm["state"] for vm in json.loads(pair.call("kc-list", "--here", "--json").stdout)["vms"]] == ["running"]


def test_list_does_not_wait_for_a_hanging_lvm(pair: FakeNode) -> None:
    vgs(pair, f"exec sleep {2 * LONGEST}")
    done = pair.call("kc-list", "--long", "--here", "--timeout", "0.3")
    assert done.returncode == 0 and "web1" in done.stdout
    assert "volume groups is not known" in done.stderr and "vg0" not in done.stdout


def test_list_does_not_run_lvm_if_its_output_is_piped_or_a_disk_hangs(pair: FakeNode) -> None:
    pair.call("kc-list")
    pair.facts({"hung/web1": "sda"})
    assert "not known: a disk hangs" in pair.call("kc-list", "--long").stderr
    assert "vgs" not in pair.called()


def test_list_shows_the_uuid_and_mac_addresses_that_qemu_gets_wherever_a_guest_is(pair: FakeNode) -> None:
    (pair.etc / "vm/old.conf").write_text("node = node2\nmemory = 64\ncpus = 1\nbridge = br0, br1\nidentity = older\n")
    expected = [[vm, *re.findall(r"(?:-uuid |,mac=)([-:\w]+)", pair.call("kc-vm-start", "-n", "--direct", vm).stdout)]
                for vm in ("old", "web1", "web2")]
    table = [line.split() for line in pair.call("kc-list", "--ids").stdout.splitlines()]
    assert table == [["VM", "UUID", "MAC"], *expected] and not (pair.base / "asked").exists()
    guests = json.loads(pair.call("kc-list", "--json").stdout)["vms"]
    assert [[vm["name"], vm["uuid"], *vm["mac"]] for vm in guests] == expected


def shown(node: FakeNode, *arguments: str) -> dict[str, str]:
    """The lines of one named guest, by their labels."""
    done = node.call("kc-list", *arguments)
    assert done.returncode == 0, done.stderr
    return dict(re.findall(r"^  (\S.*?)  +(.*)", done.stdout, re.M))


def details(node: FakeNode, name: str) -> dict:
    (guest,) = json.loads(node.call("kc-list", "--json", name).stdout)["vms"]
    return guest


def configure(node: FakeNode, name: str, lines: str) -> None:
    with (node.etc / f"vm/{name}.conf").open("a") as file:
        file.write(f"{lines}\n")


def test_named_guest_is_shown_with_its_cards_disks_backup_and_screen(pair: FakeNode) -> None:
    first, second, made = "02:00:c0:ff:ee:04", "02:00:c0:ff:ee:06", int(time.time()) - 60
    put(pair.etc / "vm/web1.conf", "node = node1\nmemory = 2G\ncpus = 4\nbridge = br0, absent, 100\nvnc = socket\n"
        f"mac = {first}, 02:00:c0:ff:ee:05, {second}\nfirmware = uefi\nbackup = /srv/store")
    put(pair.lib / "past/backup/web1", f"{made} /srv/store/web1_2026-12-21_020000")
    os.truncate(pair.volumes("web1", {0: 4, 2: 1 << 20, 100: 1 << 20}, 900)[0], 20 << 30)
    put(pair.base / "root/etc/drbd.d/web1.res", """resource web1 { disk { on-io-error detach; }
        volume 0 { disk /dev/vg0/web1_0; } volume 100 { disk /dev/vg0/web1_100; }
        on node1 { volume 2 { disk /dev/here/data; } } on node2 { volume 2 { disk /dev/there/data; } } }""")
    cards = [card(second, "198.51.100.7"), card(first, "192.0.2.31", "2001:db8::31")]
    with pair.qemu(query_chardev=[{"label": "agent", "frontend-open": True}]), \
            serving(pair.run / "vm/web1/agent", with_sync(lambda *_: reply(cards))):
        lines, guest = shown(pair, "web1"), details(pair, "web1")
    screen = f"ssh -L 5901:{pair.run}/vm/web1/vnc root@node1"
    assert lines.items() >= {
        "state": "running on node1", "memory": "2G", "cpus": "4", "firmware": "uefi", "nic": "virtio",
        "card 0": f"br0  {first}  192.0.2.31 2001:db8::31", "card 2": f"100  {second}  198.51.100.7",
        "disk 0": "20G  /dev/vg0/web1_0", "disk 2": "1M  /dev/here/data", "firmware variables": "1M  /dev/vg0/web1_100",
        "backup": f"{format_time(made)}  /srv/store/web1_2026-12-21_020000", "snapshot": "none",
        "screen": screen}.items()
    assert not {"card 1", "disk 1", "addresses", "extra"} & lines.keys()
    assert guest["cards"][1] == {"number": 2, "bridge": "100", "mac": second, "slot": None,
                                 "addresses": ["198.51.100.7"]}
    assert guest["volumes"][0] == {"number": 0, "size": 20480, "path": "/dev/vg0/web1_0",
                                   "device": f"{pair.base}/by-res/web1/0"}
    assert (guest["backup"], guest["screen"], guest["settings"]["stop_timeout"]) == (made, screen, "120")
    assert not (pair.base / "asked").exists() and "vgs" not in pair.called()


@pytest.mark.parametrize("facts", [{}, {"local/halted/web1": "io-error", "peer/local/halted/web2": "paused"},
                                   {"peer/local/incoming/web1": "16010 ready"}, {"hung/web1": "sda"}])
def test_named_guests_have_the_values_of_the_list_in_the_order_of_their_names(pair: FakeNode, facts: dict) -> None:
    pair.facts(facts)
    listed = {vm["name"]: vm for vm in json.loads(pair.call("kc-list", "--json").stdout)["vms"]}
    named = json.loads(pair.call("kc-list", "web2", "--json", "old", "web1", "old").stdout)["vms"]
    assert [vm["name"] for vm in named] == ["web2", "old", "web1"]
    for vm in named:
        differing = {key for key, value in listed[vm["name"]].items() if vm.get(key, "missing") != value}
        assert differing == {"cpu_percent", "disk_rate", "network_rate"}


def test_named_guest_of_the_peer_has_the_addresses_and_the_snapshot_that_the_peer_reports(pair: FakeNode) -> None:
    configure(pair, "web2", "vnc = 127.0.0.1:3\nmac = 02:00:c0:ff:ee:09")
    pair.facts({"peer/local/snapshot/web2": ""})
    snapshot = {"node": "node2", "since": "2026-12-21 02:00", "until": "2026-12-28 02:00", "mib": 7, "void": ""}
    web2 = {**PEER_LIST["vms"][0], "cards": [{"mac": "02:00:c0:ff:ee:09", "addresses": ["192.0.2.32"]}]}
    peer_answers(pair, f"echo '{json.dumps({'vms': [{**web2, 'snapshot': snapshot}]})}'")
    assert shown(pair, "web2").items() >= {
        "card 0": "br0  02:00:c0:ff:ee:09  192.0.2.32", "screen": "ssh -L 5901:127.0.0.1:5903 root@node2",
        "snapshot": "2026-12-21 02:00 on node2, 7 MiB, until 2026-12-28 02:00"}.items()
    assert details(pair, "web2")["snapshot"] == snapshot
    assert (pair.base / "asked").read_text().endswith(" kc-list --no-peer --json web2'\n")
    (pair.base / "asked").unlink()
    assert shown(pair, "--no-peer", "web2")["snapshot"] == "on node2" and not (pair.base / "asked").exists()


def test_named_guest_has_its_addresses_if_the_peer_takes_no_names(pair: FakeNode) -> None:
    peer_answers(pair, f"case $* in *web2*) exit 2 ;; esac; echo '{json.dumps(PEER_LIST)}'")
    assert shown(pair, "web2")["addresses"] == "192.0.2.32"


def test_named_guest_is_shown_with_a_warning_if_the_peer_does_not_answer(pair: FakeNode) -> None:
    peer_answers(pair, "exit 255")
    done = pair.call("kc-list", "web2")
    assert done.returncode == 0 and "running on node2" in done.stdout and "node2 did not report" in done.stderr


def test_display_that_was_added_to_a_running_guest_is_not_offered_before_its_next_start(pair: FakeNode) -> None:
    pair.settle()
    edition = load_vm(load(str(pair.etc / "kisscluster.conf"), mine="node1"), "web1").edition
    pair.facts({"local/running/web1": "", "local/definition/web1": edition})
    assert not details(pair, "web1")["older"]
    configure(pair, "web1", "vnc = socket")
    lines = shown(pair, "web1")
    assert "older configuration" in lines["state"] and lines["screen"].endswith("kc-console web1")


def test_named_guest_shows_an_interrupted_restore(pair: FakeNode) -> None:
    assert shown(pair, "old")["state"] == "stopped"
    pair.facts({"local/unfinished/old": "yes 1 kc-restore old"})
    assert shown(pair, "old")["state"] == "stopped, and a change of its disks is not finished: see kc-status"


@pytest.mark.parametrize(("vnc", "address"), [
    ("socket", "/run/x/vnc"), (":1", "localhost:5901"), ("[::1]:20,share=ignore", "[::1]:5920"),
    ("unix:/tmp/a", "/tmp/a"), ("none", ""), ("", "")])
def test_address_of_a_display(vnc: str, address: str) -> None:
    assert display_address(vnc, "/run/x") == address


def test_named_guests_settings_are_shown_as_text_without_passwords_or_control_characters(pair: FakeNode) -> None:
    configure(pair, "old", "backup = restic:rest:https://kc:Xk29@nas/pair\nextra = '-spice password=Xk29,port=1'")
    for done in (pair.call("kc-list", "old"), pair.call("kc-list", "--json", "old")):
        assert "Xk29" not in done.stdout and "password=***,port=1" in done.stdout and "kc:***@nas" in done.stdout
    configure(pair, "web1", "extra = '''-name '{the peer} %s\x1b[2J'\n-S'''")
    assert shown(pair, "web1")["extra"] == "-name '{the peer} %s?[2J'?-S"


def test_list_names_each_unknown_guest_and_shows_none(pair: FakeNode) -> None:
    done = pair.call("kc-list", "web1", "wbe2", "mail")
    assert (done.returncode, done.stdout) == (78, "")
    assert "did you mean web2?" in done.stderr and "there is no guest mail" in done.stderr


def test_names_also_select_the_guests_of_ids_and_here(pair: FakeNode) -> None:
    assert [line.split()[0] for line in pair.call("kc-list", "--ids", "web2").stdout.splitlines()] == ["VM", "web2"]
    assert re.findall(r"^\w+", pair.call("kc-list", "--here", "web1", "web2").stdout, re.M) == ["web1"]


def test_named_guest_with_an_invalid_file_is_shown_with_a_warning(pair: FakeNode) -> None:
    pair.settle()
    configure(pair, "web1", "bakup = /srv/new")
    done = pair.call("kc-list", "--json", "web1", SYSTEMD_EXEC_PID="")
    (warning,) = json.loads(done.stdout).get("warnings", [])
    assert done.returncode == 0 and "bakup" in warning and warning.endswith("using the last valid version")

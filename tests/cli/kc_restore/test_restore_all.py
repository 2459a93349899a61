"""kc-restore --all on a new pair."""

import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.backup.pair import guest_list
from tests.cli.marks import needs_root
from tests.cli.node import put
from tests.cli.small_pair import SmallPair
from tests.lab.pair import wait

pytestmark = [needs_root, pytest.mark.clock(None)]
ALL = ("kc-restore", "--all", "--yes")
DATA = {"web1": "web1", "web2": "web2"}


def offered(error: str) -> list[str]:
    return [line.partition("  #")[0].split()[-1] for line in error.splitlines()[1:]]


def await_newer_serial(base: Path) -> None:
    """Backups in quick succession get serials from the future. Their pair would seem to have outlived the restore."""
    texts = [file.read_text() for file in base.glob("*/*_20*/*.yml")]
    newest = max(int(serial) for text in texts for serial in re.findall(r"/(\d+)/(?:hand|night)", text))
    wait(lambda: time.time() > newest, 60, "the clock has passed all serials")


@pytest.fixture(scope="module")
def burnt(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The store of a lost pair. web2 started first, web1 was stopped, and web3 was retired."""
    base = tmp_path_factory.mktemp("burnt")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "UTC")
        old = SmallPair(base, base / "store")
        for vm, more in (("web1", "backups = 40\nbackup_keep = 12 months"), ("web2", "order = 1"), ("web3", "")):
            old.create(vm, more)
        old.must("kc-backup", "--all")
        (old.node.etc / "vm/web3.conf").unlink()
        old.node.facts({"local/stopped/web2": "no 2"})
        old.must("kc-backup", "--pair")
    return base / "store"


@pytest.fixture
def store(burnt: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(burnt, tmp_path / "store"))


@pytest.fixture
def new(tmp_path: Path, store: Path) -> Iterator[SmallPair]:
    pair = SmallPair(tmp_path, store)
    with pair.node.qemu(vm="web2"):
        yield pair


def test_current_guests_come_back_in_their_order_with_their_data_state_and_retention(new: SmallPair) -> None:
    assert new.must(*ALL).stdout == "vm=web2 running=node1\nvm=web1 running=no\n" and new.data() == DATA
    text = (new.node.etc / "definitions/vm/web1.yml").read_text()
    assert "\nbackups: 40\nbackup_keep: [12 months]\n" in text.replace('"', "")
    assert "backups   of 2 of 2" in new.node.call("kc-status").stdout
    new.write("web1", "work")
    assert new.must(*ALL).stderr.count("is here already") == 2 and new.data()["web1"] == "work"


@pytest.mark.parametrize(("options", "status"), [([], 107), (["--dry-run"], 0)])
def test_plan_is_shown_and_nothing_is_created_without_consent(new: SmallPair, options: list[str], status: int) -> None:
    done = new.node.call("kc-restore", "--all", *options)
    assert done.returncode == status and "then started\n  web1: from web1_" in done.stderr and not new.data()


def test_pair_with_the_lost_pairs_identifier_continues_from_the_save_that_it_began_with(
        new: SmallPair, burnt: Path) -> None:
    new.node.facts({"local/pair": next(burnt.parent.glob("**/words/pair")).read_text().strip()})
    new.node.answer("drbdadm", "primary", "kill -9 $PPID")
    assert new.node.call(*ALL).returncode == -9
    new.must("kc-backup", "--pair")
    assert "web1: from" in new.must(*ALL, "--dry-run").stderr


def test_killed_restore_continues_when_it_is_typed_again(new: SmallPair) -> None:
    new.node.answer("drbdadm", "primary", 'case $* in *web1*) kill -9 $PPID ;; esac')
    assert new.node.call(*ALL).returncode == -9 and new.data() == {"web1": "old ", "web2": "web2"}
    assert "kc-restore --all" in new.node.call("kc-status").stdout
    new.node.answer("drbdadm", "primary", "")
    new.write("web2", "work")
    new.node.settle()
    new.must("kc-backup", "--pair")  # as kc-night does meanwhile
    new.must(*ALL)
    assert new.data() == {"web1": "web1", "web2": "work"}


def test_ctrl_c_while_a_disk_is_written_ends_the_whole_restore(new: SmallPair) -> None:
    script = 'case $* in *by-res*) kill -INT $PPID; exec sleep 5 ;; esac; exec /usr/bin/qemu-img "$@"'
    new.program("qemu-img", f"#!/bin/sh\n{script}")
    done = new.node.call(*ALL)
    assert (done.returncode, list(new.data())) == (1, ["web2"]) and "ended at web2" in done.stderr


def test_guest_that_waits_for_approval_is_named_in_the_plan_and_at_the_end(tmp_path: Path) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    old.create("web1", "extra = -no-hpet\nbackups = 40")
    old.must("kc-backup", "web1")
    old.node.facts({"local/stopped/web1": "no 2"})
    old.must("kc-backup", "--pair")
    text = new.must(*ALL).stderr
    assert "left stopped until you approve its `extra`" in text and "not accepted from the backup: extra;" in text
    assert text.endswith("kc-configure && kc-vm-start web1\n")


def test_existing_guest_is_reported_and_not_overwritten(new: SmallPair) -> None:
    new.create("web2")
    new.write("web2", "mine")
    done = new.node.call(*ALL)
    assert done.returncode == 69 and "not restored: web2" in done.stderr
    assert new.data() == {"web1": "web1", "web2": "mine"}


def test_guest_whose_backup_is_lost_is_named_in_the_plan(new: SmallPair, store: Path) -> None:
    shutil.rmtree(next(store.glob("web2_*")))
    done = new.node.call(*ALL, "--dry-run")
    assert done.returncode == 69 and "web2: cannot be restored" in done.stderr and "web1: from" in done.stderr


@pytest.mark.parametrize("file", ["_pair-node1.yml", "files.tar.gz", "SHA256SUMS"])
def test_damaged_saved_pair_is_refused_and_the_one_before_is_offered(new: SmallPair, store: Path, file: str) -> None:
    path = max(store.glob(f"_pair*/{file}"))
    path.write_bytes(path.read_bytes().splitlines(keepends=True)[0][:200])
    done = new.node.call(*ALL)
    assert done.returncode and not new.data()
    assert "web3: from" in new.must(*done.stderr.rpartition(": ")[2].split(), "--dry-run").stderr


def test_saved_pair_that_has_lost_its_list_does_not_bring_back_a_retired_guest(new: SmallPair, store: Path) -> None:
    put(max(store.glob("_pair*/*.yml")), "")
    done = new.node.call(*ALL, "--dry-run")
    assert done.returncode == 69 and f"{max(store.glob('_pair*'))} is damaged" in done.stderr
    new.must(*done.stderr.rpartition(": ")[2].split(), "--dry-run")


def test_second_disaster_brings_back_the_newest_backups_of_both_lost_pairs(new: SmallPair, store: Path) -> None:
    new.must(*ALL)
    new.write("web1", "work")
    new.must("kc-backup", "web1")
    third = SmallPair(new.node.base / "3", store)
    with third.node.qemu(vm="web2"):
        done = third.node.call(*ALL)
        assert done.returncode == 107 and not third.data(), "the second pair may have been a rehearsal"
        third.must(*ALL, offered(done.stderr)[0])
    assert third.data() == {"web1": "work", "web2": "web2"}


def test_pair_that_was_lost_amid_its_restore_leads_to_the_guests_that_it_lacked(new: SmallPair, store: Path) -> None:
    new.must("kc-restore", "--yes", "web2")
    new.must("kc-backup", "--pair")
    third = SmallPair(new.node.base / "3", store)
    with third.node.qemu(vm="web2"):
        done = third.node.call(*ALL, offered(third.node.call(*ALL).stderr)[0])
        assert (done.returncode, third.data()) == (69, {"web2": "web2"}), done.stderr
        third.must(*done.stderr.partition("to have it back: ")[2].splitlines()[0].split(), "--yes")
    assert third.data() == DATA


def test_rehearsal_on_a_spare_pair_leaves_the_store_unchanged(new: SmallPair, store: Path) -> None:
    new.configure("backup = no")
    before = sorted(store.rglob("*"))
    new.must(*ALL, str(store))
    new.must("kc-night")
    assert new.data() == DATA and sorted(store.rglob("*")) == before


def test_store_with_two_pairs_of_one_name_offers_a_command_for_each(new: SmallPair, store: Path) -> None:
    other = SmallPair(new.node.base / "2", store)
    other.create("web4", "backup = no")
    other.must("kc-backup", "--pair")
    done = new.node.call(*ALL)
    assert done.returncode == 107 and not new.data()
    assert {"web4" in new.must(*ALL, "--dry-run", name).stderr for name in offered(done.stderr)} == {True, False}


def test_pair_whose_secret_has_changed_comes_back_as_one_pair(tmp_path: Path) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    old.create("web1")
    old.must("kc-backup", "--all")
    put(old.node.etc / "secret", "another")
    old.configure("cluster = renamed")
    old.write("web1", "work")
    old.must("kc-backup", "--all")
    new.must(*ALL)
    assert new.data() == {"web1": "work"}


@pytest.mark.parametrize("line", ["backup = no", "backup = {store}"])
def test_guest_of_an_old_rehearsal_does_not_count_as_restored(tmp_path: Path, line: str) -> None:
    store = tmp_path / "store"
    real, spare = (SmallPair(tmp_path / name, store) for name in "12")
    spare.configure(line.format(store=store))
    real.create("web1")
    real.must("kc-backup", "--all")
    spare.must(*ALL, str(store))
    real.write("web1", "work")
    for _ in range(2):  # the spare's save may have the same second in its name
        real.must("kc-backup", "--all")
    command = (*ALL, str(max(store.glob("_pair*"))))
    done = spare.node.call(*command)
    assert done.returncode == 69 and spare.data() == {"web1": "web1"}
    spare.must(*done.stderr.partition("to overwrite it: ")[2].splitlines()[0].split(), "--yes")
    assert "is here already" in spare.must(*command).stderr and spare.data() == {"web1": "work"}


def test_spare_pair_that_writes_to_the_store_does_not_hide_a_newer_backup(tmp_path: Path) -> None:
    real, spare = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    real.create("web1")
    real.must("kc-backup", "--all")
    spare.must(*ALL)
    real.write("web1", "work")
    for _ in range(2):  # the first may be from the same second as the spare's save
        real.must("kc-backup", "web1")
    _, own = offered(spare.node.call(*ALL).stderr)
    done = spare.node.call(*ALL, own)
    assert done.returncode == 69 and "without the data of its newest backup" in done.stderr
    third = SmallPair(tmp_path / "3", tmp_path / "store")
    plans = [third.must(*ALL, "--dry-run", name).stderr for name in offered(third.node.call(*ALL).stderr)]
    assert ["may come from a test restore" in plan for plan in plans] == [True, False]


def test_guest_that_was_retired_after_a_rehearsal_does_not_count_as_restored(new: SmallPair) -> None:
    put(new.node.etc / "definitions/vm/web1.yml", "state: absent")
    done = new.node.call(*ALL)
    assert done.returncode == 69 and "web1 is retired here; to have it back: kc-restore /" in done.stderr


def test_warning_about_backups_that_the_new_pair_does_not_keep_comes_once(tmp_path: Path) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    old.create("web1")
    for _ in range(2):
        old.must("kc-backup", "web1")
    new.configure("backups = 1")
    with new.node.qemu():
        done = new.must("kc-restore", "--json", str(max((tmp_path / "store").glob("web1_*"))))
    assert done.stderr.count("does not keep 1 of the 2") == done.stdout.count("does not keep") == 1


@pytest.mark.hours
@pytest.mark.parametrize("earlier", ["store", "second"])
def test_pair_with_two_stores_is_back_after_one_command_for_each(tmp_path: Path, earlier: str) -> None:
    """A save reaches one store later than the other."""
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    (second := tmp_path / "second").mkdir()
    old.create("web1")
    old.create("web2", f"backup = {second}")
    old.must("kc-backup", "--all")
    for _ in range(2):  # the serials of the first may be equal
        old.must("kc-backup", "--pair")
    for save in sorted((tmp_path / earlier).glob("_pair*"))[1:]:
        shutil.rmtree(save)
    await_newer_serial(tmp_path)
    done = new.node.call(*ALL)
    assert done.returncode == 69 and f"this store; to read its own: kc-restore --all {second}\n" in done.stderr
    assert f"web1: is here already; its store {tmp_path}/store was not read" in new.must(*ALL, str(second)).stderr
    assert new.data() == DATA and new.must(*ALL).stderr.count("is here already") == 2


def test_restore_of_an_older_save_does_not_hide_the_guests_of_a_later_one(tmp_path: Path) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    old.create("web1")
    old.must("kc-backup", "--all")
    [older] = tmp_path.glob("store/_pair*")
    old.create("web2")
    old.must("kc-backup", "--pair")
    old.must("kc-backup", "web2")
    await_newer_serial(tmp_path)
    new.must(*ALL, older.name)
    done = new.node.call(*ALL)
    assert (done.returncode, new.data()) == (69, {"web1": "web1"}), done.stderr
    new.must(*done.stderr.partition("to have it back: ")[2].splitlines()[0].split(), "--yes")
    assert new.data() == DATA


@pytest.mark.parametrize("line", ["backups = 14", "backup = no"])
def test_restored_guest_without_a_store_has_an_alarm_also_while_it_is_stopped(
        new: SmallPair, store: Path, line: str) -> None:
    conf = new.node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace(f"backup = {store}", line))
    assert "the backups of web2, web1 go to no store, and no longer to /" in new.must(*ALL, str(store)).stderr
    problems = json.loads(new.node.call("kc-status", "--json").stdout)["problems"]
    assert {one["about"] for one in problems if "no backups any more" in one["text"]} == DATA.keys()


def test_guest_keeps_its_further_times_of_backup(tmp_path: Path) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in "12")
    old.create("web1", "backup_at = 02:00, 13:00")
    old.must("kc-backup", "--all")
    new.must(*ALL)
    assert '\nbackup_at: ["02:00", "13:00"]\n' in (new.node.etc / "definitions/vm/web1.yml").read_text()


def test_defaults_that_release_0_5_has_damaged_prevent_no_restore(new: SmallPair, store: Path) -> None:
    for folder in store.glob("web?_*"):
        put(folder / "_defaults.yml", 'extra: "-smbios type=11,value=***')
        subprocess.run("sha256sum _defaults.yml >> SHA256SUMS", shell=True, cwd=folder, check=True)
    assert "defaults.yml is not restored" in new.must(*ALL).stderr and new.data() == DATA


def test_plan_refuses_a_guest_for_which_kc_configure_finds_no_room(new: SmallPair) -> None:
    error = "vm/web1.yml: key disks, value ['1M']: node2: volume group vg0 has 1 MiB left, but 2 MiB are needed"
    put(new.node.base / "answer", json.dumps({"error": error}))
    is_defined = 'grep -q disks "${2%/*}/definitions/vm/web1.yml"'
    new.program("kc-configure", f"#!/bin/sh\n{is_defined} && cat {new.node.base}/answer")
    done = new.node.call(*ALL, "--dry-run")
    assert done.returncode == 69 and "web1: cannot be created: node2: volume group" in done.stderr
    assert "web2: from" in done.stderr and not (new.node.etc / "definitions").exists()


@pytest.mark.parametrize("way_out", ["again", "on the peer", "retired later", "do without"])
def test_status_names_the_guests_that_an_interrupted_restore_has_left_out(new: SmallPair, way_out: str) -> None:
    def warnings() -> list[dict[str, str]]:
        problems = json.loads(new.node.call("kc-status", "--json").stdout)["problems"]
        return [item for item in problems if (item["topic"], item["about"]) == ("unfinished", "pair")]
    new.node.answer("drbdadm", "primary", "kill -9 $PPID")
    assert new.node.call(*ALL).returncode == -9
    new.node.answer("drbdadm", "primary", "")
    [warning] = warnings()
    assert "missing guests: web1;" in warning["text"] and "missing guests: web1" in new.node.call("kc-check").stdout
    if way_out == "again":
        new.node.settle()
        new.must(*warning["command"].split(), "--yes")
    elif way_out == "on the peer":
        new.create("web1")
    elif way_out == "retired later":
        [uuid] = [one.uuid for one in guest_list.parse("", (new.node.lib / "restored/guests.yml").read_bytes())
                  if one.name == "web1"]
        entry = new.node.lib / f"register/uuid.{uuid}"
        put(entry, "web1")
        os.utime(entry, (0, 0))
        assert warnings(), "it was retired before the restore"
        entry.touch()
    else:
        subprocess.run(warning["text"].split("`")[1], shell=True, check=True)
    assert not warnings()

"""kc-backup of a guest that does not run."""

import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.marks import needs_root
from tests.cli.small_pair import SmallPair

pytestmark = [pytest.mark.needs("qemu-system-x86_64"), needs_root]


def test_stopped_guest_is_backed_up_without_a_start_or_a_promotion(pair: SmallPair) -> None:
    backing = pair.node.base / "backing"
    backing.write_bytes(pair.disks["web1"].read_bytes() + b"DRBD" * 9216)
    pair.node.answer("drbdadm", "sh-ll-dev", f"echo {backing}")
    pair.write("web1", "lost")
    pair.must("kc-backup", "web1")
    assert not [line for line in pair.node.called() if "primary" in line or "start" in line.split()]
    pair.must("kc-restore", "--yes", "web1")
    assert pair.data() == {"web1": "web1"}


@pytest.mark.clock(None)
def test_backup_of_a_stopped_guest_explains_its_at_rest(pair: SmallPair) -> None:
    done = pair.node.call("kc-backup", "web1")
    assert "at_rest=no" in done.stdout and "not frozen (at_rest=no), because it is stopped" in done.stderr


def test_night_backs_up_a_stopped_guest_and_the_pair(pair: SmallPair, store: Path) -> None:
    pair.configure(f"backup_at = {time.strftime('%H:%M')}")
    pair.must("kc-night")
    pair.must("kc-night")
    assert sorted(name[:-18] for name in os.listdir(store)) == ["_pair-node1", "web1"]


def test_stopped_guest_is_backed_up_again_if_it_has_run_or_its_backup_is_lost(pair: SmallPair, store: Path) -> None:
    def count_after_night() -> int:
        pair.must("kc-backup", "--nightly", "web1")
        return len(os.listdir(store))

    assert [count_after_night(), count_after_night()] == [1, 1]
    pair.node.facts({"local/stopped/web1": "yes 3"})
    assert count_after_night() == 2
    shutil.rmtree(max(store.iterdir()))
    assert count_after_night() == 2


def test_backup_right_after_the_stop_waits_until_the_disks_are_secondary(pair: SmallPair) -> None:
    subprocess.run(["sed", "-i.demoted", "s,ro:Secondary,ro:Primary,", "proc"], cwd=pair.node.base, check=True)
    with subprocess.Popen(["sh", "-c", "sleep 1; mv proc.demoted proc"], cwd=pair.node.base):
        pair.must("kc-backup", "web1")


def test_status_counts_no_backup_in_a_former_store(pair: SmallPair, store: Path) -> None:
    pair.node.facts({"../lib/past/backup/web1": f"1590000000 {store}/web1_2020-05-20_184000"})
    assert "backups   of 1 of 1" in pair.node.call("kc-status").stdout
    pair.configure(f"backup = {store}2")
    assert "backups   of 1" not in pair.node.call("kc-status").stdout


@pytest.mark.parametrize(("event", "why"), [
    (f"echo {PRIMARY} > run/drbd/web1; sed -i s,ro:Secondary,ro:Primary, proc", "its disks are in use"),
    (f"echo {SECONDARY} > run/drbd/web1; sed -i s,/Secondary,/Primary, proc", "its disks are in use"),
    ("echo yes 3 > run/local/stopped/web1", "its disks have changed"),
    ("sed -i s/dw:0/dw:4/ proc", "its disks have changed"),
], ids=["start", "start on the peer", "start and stop", "write"])
def test_start_or_write_during_the_copy_leaves_no_backup(pair: SmallPair, store: Path, event: str, why: str) -> None:
    proc = pair.node.base / "proc"
    proc.write_text(proc.read_text().replace("ns:0", "ns:0 dw:0"))
    pair.program("qemu-nbd", f'#!/bin/sh\n(cd {pair.node.base}; {event})\nexec /usr/bin/qemu-nbd "$@"')
    done = pair.node.call("kc-backup", "web1")
    assert done.returncode == 75 and why in done.stderr, done.stderr
    assert not os.listdir(store) and not (pair.node.lib / "past/backup/web1").exists()

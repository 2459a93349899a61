"""kc-night with a kc-backup that knows how it ends for each guest; the disks themselves are in test_backup.py."""

from __future__ import annotations

import json
import os
import subprocess
import time

import pytest

from kisscluster.backup.nightly import kc_night
from kisscluster.backup.store import untrusted
from kisscluster.base.state import State
from tests.cli.node import DEAD, FakeNode, until

HOUR, DAY = 3600, 86400
# as the real one, without its disks: what it is asked, and for whom it fails
BACKUP = """\
#!/bin/sh
for vm; do :; done
echo "$vm" >> {log}
test ! -e {base}/full.$vm || {{ echo "talk" >&2; echo "kc-backup: $vm: no backup: {words}" >&2; exit 69; }}
mkdir -p {lib}/past/backup
echo "$(date +%s) /srv/backup/$vm" > {lib}/past/backup/$vm
"""
FULL = "/srv/backup: No space left on device"


class Night:
    """node1, where web1 and web3 run, web4 is stopped, and whose peer has web2. It was two o'clock a while ago."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.log = node, node.base / "backups"
        for vm in ("web3", "web4"):
            (node.etc / f"vm/{vm}.conf").write_text((node.etc / "vm/web1.conf").read_text())
            node.drbd(vm, "Connected Primary/Secondary UpToDate/UpToDate r")
        node.drbd("web1", "Connected Primary/Secondary UpToDate/UpToDate r")
        node.drbd("web2", "Connected Secondary/Primary UpToDate/UpToDate r")
        node.facts({"local/running/web1": "", "local/running/web3": "", "peer/local/running/web2": "",
                    "local/stopped/web4": "yes 1"})
        stub = node.base / "bin/kc-backup"
        stub.write_text(BACKUP.format(log=self.log, base=node.base, lib=node.lib, words=FULL))
        stub.chmod(0o755)
        self.store(time.time() - HOUR)
        self.proven = node.base / "proven"
        for name in ("compare", "prove"):
            stub = node.base / f"bin/kc-{name}"
            stub.write_text(f'#!/bin/sh\nfor vm; do :; done\necho {name} "$vm" >> {self.proven}\n')
            stub.chmod(0o755)

    def store(self, begin: float, more: str = "") -> None:
        """The pair's backups begin at this time of the day."""
        self.node.configure()
        conf = self.node.etc / "kisscluster.conf"
        conf.write_text(f"backup = /srv/backup\nbackup_at = {time.strftime('%H:%M', time.localtime(begin))}\n{more}"
                        + conf.read_text())

    def full(self, vm: str, yes: bool = True) -> None:
        mark = self.node.base / f"full.{vm}"
        mark.touch() if yes else mark.unlink()

    def record(self, kind: str, vm: str, ago: float, text: str = "") -> None:
        path = self.node.lib / "past" / kind / vm
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{time.time() - ago:.0f} {text}\n")

    def run(self) -> list[str]:
        """Who was backed up."""
        done = self.node.call("kc-night")
        assert done.returncode == 0, done.stderr
        said = self.log.read_text().split() if self.log.exists() else []
        self.log.unlink(missing_ok=True)
        return said

    def told(self) -> dict[str, str]:
        facts = json.loads(self.node.call("kc-status", "--json").stdout)
        return {item["about"]: item["text"] for item in facts["problems"] if item["topic"] == "backup"}


@pytest.fixture
def night(node: FakeNode) -> Night:
    return Night(node)


def test_each_guest_that_runs_here_once(night: Night) -> None:
    assert night.run() == ["web1", "web3"]
    assert night.run() == [] and not night.told()


def test_nobody_has_asked_for_backups(night: Night) -> None:
    night.node.configure()
    before = night.node.snapshot()
    assert night.run() == [] and not (night.node.lib / "past").exists()
    names = ("lock/night", "exchanged", "tried/compare/web1", "tried/compare/web3")
    assert {*night.node.snapshot()} - {*before} <= {str(night.node.run / name) for name in names}


def test_copies_are_compared_once_a_month(night: Night) -> None:
    """Behind the backups, and not while the other node does so."""
    night.record("compare", "web1", 29 * DAY, "the same")
    night.record("compare", "web3", 31 * DAY, "the same")
    night.node.facts({"peer/local/comparing": "web2"})
    assert night.run() == ["web1", "web3"]
    assert night.proven.read_text() == "prove web1\nprove web3\n"
    night.node.facts({"peer/local/comparing": None})
    assert night.run() == [] and night.proven.read_text() == "prove web1\nprove web3\ncompare web3\n"


def test_a_comparison_that_fails_waits_for_the_next_night(night: Night) -> None:
    night.record("compare", "web3", DAY, "the same")
    night.record("compare.failed", "web1", HOUR / 2, "ssh node2: refused")
    night.run()
    assert "compare" not in night.proven.read_text()
    night.record("compare.failed", "web1", 2 * HOUR, "ssh node2: refused")
    night.run()
    assert "compare web1\n" in night.proven.read_text()


def test_a_comparison_that_never_ends_lets_others_go_first(night: Night) -> None:
    """One of a large disk takes the whole night, in vain."""
    night.record("compare.failed", "web1", 20 * HOUR, "a backup is due")
    night.record("compare", "web3", 31 * DAY, "the same")
    night.run()
    assert night.proven.read_text().endswith("compare web3\ncompare web1\n")


def test_a_guest_that_is_backed_up_no_more(night: Night) -> None:
    """Nothing would ever end the alarm that its backup does not boot."""
    night.record("prove", "web1", 8 * DAY, "in 30 s")
    night.record("prove.bad", "web1", DAY, "no login")
    assert "[unbootable]" in night.node.call("kc-status").stdout
    file = night.node.etc / "vm/web1.conf"
    file.write_text(f"{file.read_text()}backup = no\n")
    assert "[unbootable]" not in night.node.call("kc-status").stdout


def test_a_backup_does_not_wait_for_a_comparison(night: Night) -> None:
    """One of a large disk would take days. The backup failed at first, and meanwhile an hour is over."""
    night.store(time.time() - 3 * HOUR)
    night.record("compare", "web3", DAY, "the same")
    night.record("backup", "web3", 60)
    night.record("backup.failed", "web1", HOUR / 2, FULL)
    failed, earlier = night.node.lib / "past/backup.failed/web1", f"{time.time() - 1.5 * HOUR:.0f} {FULL}"
    (night.node.base / "bin/kc-compare").write_text(
        f"#!/bin/sh\necho compare >> {night.log}\necho '{earlier}' > {failed}\nexec sleep 300\n")
    assert night.run() == ["compare", "web1"]
    assert (night.node.lib / "past/compare.failed/web1").read_text().endswith(" a backup is due\n")


def test_a_mounted_store_that_hangs_does_not_hold_up_the_night(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kc_night, "POLL_INTERVAL", 0.1)
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.2)
    for program, script in (("kc-backup", f'for vm; do :; done; echo "$vm" >> {night.log}'), ("stat", "")):
        (night.node.base / "bin" / program).write_text(f"#!/bin/sh\n{script}\nexec sleep 300\n")
        (night.node.base / "bin" / program).chmod(0o755)
    night.run()
    for vm in ("web1", "web3"):
        assert "the store does not answer" in (night.node.lib / "past/backup.failed" / vm).read_text()


def test_a_backup_is_booted_once_a_week(night: Night) -> None:
    night.record("compare", "web1", DAY, "the same")
    night.record("compare", "web3", DAY, "the same")
    night.record("prove", "web1", 6 * DAY)
    night.record("prove", "web3", 8 * DAY)
    night.run()
    assert night.proven.read_text() == "prove web3\n"


def test_guests_that_do_not_boot_leave_the_others_their_turn(night: Night) -> None:
    """Each takes a quarter of an hour. One that used to boot is tried again in the next night, any other in a week."""
    for vm in ("web1", "web3"):
        night.record("compare", vm, DAY, "the same")
        night.record("backup", vm, 60)
        night.record("prove.bad", vm, DAY, "no login")
    night.record("prove", "web1", 8 * DAY)
    night.run()
    assert night.proven.read_text() == "prove web1\n"
    night.store(time.time() - 3 * HOUR)
    night.node.facts({"tried/prove/web1": None})
    night.record("prove.bad", "web1", 2 * HOUR, "no login")
    night.run()
    assert night.proven.read_text() == "prove web1\n"


def test_a_guests_own_hours(night: Night) -> None:
    later = time.strftime("%H:%M", time.localtime(time.time() + HOUR))
    for vm, line in (("web1", "backup = no"), ("web3", f"backup_at = {later}")):
        file = night.node.etc / f"vm/{vm}.conf"
        file.write_text(f"{file.read_text()}{line}\n")
    assert night.run() == []


def test_what_fails_is_tried_again_later_and_told_after_the_second_night(night: Night) -> None:
    night.full("web1")
    assert night.run() == ["web1", "web3"] and night.run() == []
    failed = (night.node.lib / "past/backup.failed/web1").read_text()
    assert failed.partition(" ")[2] == f"no backup: {FULL}\n"
    assert not night.told()
    night.record("backup.failed", "web1", 1.1 * HOUR, "no backup: no")
    assert night.run() == []  # it was begun a moment ago
    night.node.facts({"tried/backup/web1": f"{time.time() - 2 * HOUR:.0f}"})
    night.full("web1", False)
    assert night.run() == ["web1"]


def test_two_nights_without_a_good_one(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web1", 9 * DAY)
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup.since", "web4", 9 * DAY)
    night.record("backup", "web1", 2.2 * DAY)
    night.record("backup.failed", "web1", 5 * HOUR, f"no backup: {FULL}")
    night.record("backup", "web2", 1.2 * DAY)
    night.record("backup.failed", "web2", 5 * HOUR, f"no backup: {FULL}")
    since = time.strftime("%Y-%m-%d %H:%M", time.localtime(time.time() - 2.2 * DAY))
    assert night.told() == {"web1": f"no good backup since {since}: {FULL}"}
    screen = night.node.call("kc-status").stdout
    assert "kc-backup web1" in screen and f"backups   of 2 of 4 guests; oldest: web1, {since[:10]}\n" in screen
    assert f"web1: no good backup since {since}: {FULL}" in night.node.call("kc-check").stdout
    metrics = night.node.call("kc-metrics").stdout
    assert 'kisscluster_guest_backup_age_seconds{guest="web1"} 1900' in metrics
    night.record("backup", "web1", 60)
    assert not night.told()


def test_the_peer_that_runs_it_is_named(night: Night) -> None:
    night.record("backup.since", "web2", 9 * DAY)
    [(about, text)] = night.told().items()
    assert about == "web2" and text.endswith("type on node2") and "no good backup yet: none was started" in text


def test_nights_in_which_both_nodes_were_off(night: Night) -> None:
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup", "web2", 9 * DAY)
    morning = f"{time.time() - 2 * HOUR:.0f}"
    night.node.facts({"local/tells": morning})
    assert not night.told()
    night.node.facts({"peer/local/tells": f"{time.time() - 5 * DAY:.0f}"})
    assert {*night.told()} == {"web2"}


def test_a_guest_that_was_stopped_has_until_its_nights_are_over(night: Night) -> None:
    night.record("backup.since", "web4", 30 * DAY)
    night.record("backup", "web4", 20 * DAY)
    assert not night.told()
    night.run()
    assert (night.node.lib / "past/backup.since/web4").read_text().endswith(" no\n")
    night.node.facts({"local/stopped/web4": "no 2", "peer/local/running/web4": ""})
    night.run()
    assert not (night.node.lib / "past/backup.since/web4").read_text().endswith(" no\n") and not night.told()


@pytest.mark.parametrize("kind", ["backup", "backup.since"])
@pytest.mark.parametrize("file", ["kisscluster.conf", "vm/web1.conf"])
def test_backups_that_end_are_an_alarm_until_that_is_declared(night: Night, file: str, kind: str) -> None:
    """The line is gone, perhaps before the first backup. web3 never had one, and web4 is stopped."""
    for vm in ("web1", "web4"):
        night.record(kind, vm, HOUR)
    night.node.configure()
    [(about, text)] = night.told().items()
    assert about == "web1" and "the line `backup` is gone" in text and "`backup = no`" in text
    assert "web1: no backups any more" in night.node.call("kc-check").stdout
    conf = night.node.etc / file
    conf.write_text(f"backup = no\n{conf.read_text()}")
    assert not night.told()


def test_an_empty_list_of_times_ends_no_backups_silently(night: Night) -> None:
    night.node.configure()
    conf = night.node.etc / "kisscluster.conf"
    conf.write_text(f"backup = /srv/backup\nbackup_at = ,\n{conf.read_text()}")
    night.record("backup.since", "web1", 9 * DAY)
    assert {*night.told()} == {"web1"}


def test_a_guest_that_is_stopped_every_night_is_overdue(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup", "web4", 4 * DAY)
    night.record("backup.since", "web4", 3 * DAY)  # the first morning after that backup
    night.run()
    assert not night.told()
    night.node.facts({"local/stopped/web4": "no 2", "peer/local/running/web4": ""})
    night.run()
    assert {*night.told()} == {"web4"}


def test_a_pair_that_is_off_every_night_is_overdue(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup", "web2", 4 * DAY)
    night.node.facts({"local/tells": f"{time.time() - HOUR:.0f}"})
    night.run()
    assert not night.told()
    assert int((night.node.lib / "past/backup.since/web2").read_text()) > time.time() - HOUR
    night.record("backup.since", "web2", 3 * DAY)  # that morning was three days ago
    night.run()
    assert {*night.told()} == {"web2"}


def test_a_pair_that_was_never_on_at_night_is_overdue(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web2", 4 * DAY)
    night.node.facts({"local/tells": f"{time.time() - HOUR / 2:.0f}"})
    night.run()
    assert {*night.told()} == {"web2"}


def test_a_file_dated_in_the_future_hides_no_missing_backup(night: Night) -> None:
    night.record("backup", "web2", 4 * DAY)
    for file, moment in (("kisscluster.conf", time.time() + 365 * DAY), ("vm/web2.conf", time.time() - 9 * DAY)):
        os.utime(night.node.etc / file, (moment, moment))
    assert {*night.told()} == {"web2"}


def test_a_backup_that_never_booted_is_shown_and_is_no_alarm(night: Night) -> None:
    """A guest may have no sign that kc-prove knows. A line with `!` would also stop the playbook `upgrade`."""
    def screen() -> list[str]:
        return night.node.call("kc-status").stdout.splitlines()

    before = [line for line in screen() if line.startswith("!")]
    for vm in ("web1", "web2", "web3"):
        night.record("backup", vm, HOUR)
    night.record("prove.bad", "web1", HOUR, "web1_2026-12-21_020000: no login")
    night.record("prove.failed", "web2", HOUR, "not proven: it needs 4608 MiB of memory")
    assert [line for line in screen() if "unproven" in line] == [
        "  unproven  no backup of web1 has booted yet: web1_2026-12-21_020000: no login",
        "  unproven  no backup of web2 has booted yet: it needs 4608 MiB of memory",
        "  unproven  no backup of web3 has booted yet: not tested yet"]
    assert [line for line in screen() if line.startswith("!")] == before
    night.record("prove", "web1", 60, "in 30 s")
    rows = json.loads(night.node.call("kc-status", "--json").stdout)["vms"]
    assert [row["name"] for row in rows if row["unproven"]] == ["web2", "web3"]


def test_not_while_the_guests_of_the_other_node_boot_here(night: Night) -> None:
    since = time.clock_gettime(time.CLOCK_BOOTTIME)
    night.node.links(DEAD.replace("silence=0.000", f"silence={since - 60:.3f}"))
    assert night.run() == []
    night.node.links(DEAD.replace("silence=0.000", f"silence={since - 1000:.3f}"))
    assert night.run() == ["web1", "web3"]


def test_two_at_once(night: Night) -> None:
    (night.node.run / "lock").mkdir(exist_ok=True)
    (night.node.run / "lock/night").touch()
    with subprocess.Popen(["flock", night.node.run / "lock/night", "sleep", "60"]) as other:
        until(lambda: night.node.call("kc-night").returncode == 75)
        other.terminate()
    assert not night.log.exists()


def test_no_disk_takes_a_word_of_it(night: Night) -> None:
    """Guests are backed up all the same, and not every ten minutes."""
    (night.node.lib / "past").write_text("")
    assert "could not record the result: " in night.node.call("kc-night").stderr
    assert night.run() == ["web1", "web3"] and night.run() == []


def test_a_dry_run(night: Night) -> None:
    before = night.node.snapshot()
    done = night.node.call("kc-night", "--dry-run")
    assert done.returncode == 0 and "kc-backup" in done.stdout and night.node.snapshot() == before


def test_the_other_node_asks(night: Night) -> None:
    night.record("backup", "web2", DAY, "theirs")
    done = night.node.call("kc-night", "--exchange")
    assert done.returncode == 0 and done.stdout.startswith("backup/web2 ") and done.stdout.endswith(" theirs\n")


def test_a_store_is_pruned_once_when_both_nodes_have_made_their_backups(night: Night) -> None:
    (night.node.base / "bin/kc-backup").write_text(f'#!/bin/sh\necho "$1" >> {night.log}\nexit 75\n')
    for vm in ("web1", "web3"):
        night.record("backup", vm, 60)
        night.record("prune.wanted", vm, 60)
    assert night.run() == [], "node2 has yet to back up web2"
    night.record("backup", "web2", 30)
    with State(str(night.node.run)).lock("lock/web2:restore"):
        assert night.run() == []
    assert night.run() == ["--prune"] and night.run() == [] and not night.told()


def test_an_unreadable_backup_is_tested_every_night(night: Night) -> None:
    for vm in ("web1", "web3"):
        night.record("compare", vm, DAY, "the same")
        night.record("prove", vm, 2 * DAY)
    night.record("prove.read", "web3", DAY, "it is damaged")
    night.run()
    assert night.proven.read_text() == "prove web3\n"


def pruning_is_wanted(night: Night) -> None:
    (night.node.base / "bin/kc-backup").write_text(f'#!/bin/sh\necho "$1" >> {night.log}\nexit 75\n')
    for vm in ("web1", "web2", "web3"):
        night.record("backup", vm, 60)
    night.record("prune.wanted", "web1", 60)


def test_no_store_is_pruned_under_a_running_backup(night: Night) -> None:
    pruning_is_wanted(night)
    with State(str(night.node.run)).lock("lock/web3:backup"):
        assert night.run() == []
    ssh, theirs = night.node.base / "bin/ssh", night.node.base / "theirs"
    ssh.write_text(f'#!/bin/sh\nfor line; do :; done\neval "$(echo "$line" | sed s,{night.node.run},{theirs},)"\n')
    (theirs / "backup").mkdir(parents=True)
    (theirs / "backup/web2").write_text("copying\n")
    assert night.run() == []
    (theirs / "backup/web2").unlink()
    assert night.run() == ["--prune"]


@pytest.mark.parametrize(("days", "why", "prunes"), [(3, "too slow", False), (15, "gone", True), (3, FULL, True)])
def test_what_a_failed_backup_has_sent_is_not_pruned_at_once(night: Night, days: int, why: str, prunes: bool) -> None:
    pruning_is_wanted(night)
    (night.node.lib / "past/backup/web2").unlink()
    night.record("backup.since", "web2", days * DAY)
    night.record("backup.failed", "web2", 60, why)
    assert night.run() == (["--prune"] if prunes else [])


def test_pruning_that_keeps_failing_is_reported(night: Night) -> None:
    pruning_is_wanted(night)
    night.record("prune.failed", "web1", 30, "pack is damaged")
    assert not night.told()
    night.record("prune.wanted", "web1", 4 * DAY)
    assert "has not been freed" in night.told()["web1"] and "pack is damaged" in night.told()["web1"]
    night.record("prune", "web1", 10)
    assert not night.told()


def test_a_read_that_never_ends_is_reported(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, seconds in (("POLL_INTERVAL", 0.1), ("JOB_TIMEOUT", 0), ("LONG_READ", 0)):
        monkeypatch.setattr(kc_night, name, seconds)
    (night.node.base / "bin/kc-prove").write_text(f"#!/bin/sh\necho prove >> {night.log}\nexec sleep 300\n")
    for vm in ("web1", "web3"):
        night.record("backup", vm, 60)
        night.record("backup.since", vm, 8 * DAY)
    night.record("prove", "web3", DAY)
    night.run()
    assert "web1: its backup takes too long to read" in night.node.call("kc-status").stdout
    (night.node.run / "tried/prove/web1").unlink()
    for kind in ("prove.long", "prove.failed"):
        night.record(kind, "web1", DAY)
    assert night.run() == [], "the next try is in a week"
    night.record("prove.read", "web1", 60 * DAY)
    assert "too long to read" not in night.node.call("kc-status").stdout

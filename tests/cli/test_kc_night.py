"""kc-night schedules backups, comparisons, boot tests and pruning, and shares their history with the peer."""

import subprocess
import time

import pytest

from kisscluster.backup.nightly import kc_night
from kisscluster.backup.store import untrusted
from kisscluster.base.state import State
from tests.cli.night import DAY, FULL, HOUR, Night
from tests.cli.node import DEAD, FakeNode, until

pytestmark = pytest.mark.long


@pytest.fixture
def night(node: FakeNode) -> Night:
    return Night(node)


def test_kc_night_backs_up_each_running_local_guest_once(night: Night) -> None:
    assert night.run() == ["web1", "web3"]
    assert night.run() == [] and not night.alarms()


def test_kc_night_makes_no_backup_if_no_backup_store_is_configured(night: Night) -> None:
    night.node.configure()
    before = night.node.snapshot()
    assert night.run() == []
    new = {name for name in {*night.node.snapshot()} - {*before} if "/past/compare.since/" not in name}
    names = ("lock/_night", "exchanged", "tried/compare/web1", "tried/compare/web3")
    assert new <= {str(night.node.run / name) for name in names}


def test_kc_night_compares_the_two_copies_of_a_guests_disks_every_three_weeks(night: Night) -> None:
    """The comparison follows the backups, and waits while the peer runs one."""
    night.record("compare", "web1", 20 * DAY, "the same")
    night.record("compare", "web3", 22 * DAY, "the same")
    night.node.facts({"peer/local/comparing": "web2"})
    assert night.run() == ["web1", "web3"]
    assert night.proven.read_text() == "prove web1\nprove web3\n"
    night.node.facts({"peer/local/comparing": None})
    assert night.run() == [] and night.proven.read_text() == "prove web1\nprove web3\ncompare web3\n"


def test_boot_test_that_does_not_fit_is_retried_after_a_week_and_kc_status_shows_it(night: Night) -> None:
    why = "/var/lib/kisscluster/scratch has 9000 MiB free, but the boot test needs 90000"
    night.record("prove", "web1", 30 * DAY, "in 30 s")
    night.record("prove.failed", "web1", 6 * DAY, f"not proven: {why}")
    night.record("prove.failed", "web3", 2 * HOUR, "not proven: guests start or move")
    night.run()
    assert "prove web1" not in night.proven.read_text() and "prove web3" in night.proven.read_text()
    assert f"web1: its backup gets no boot test: {why}" in night.node.call("kc-status").stdout
    night.record("prove.failed", "web1", 8 * DAY, f"not proven: {why}")
    night.run()
    assert "prove web1" in night.proven.read_text()
    night.record("prove", "web1", 0, "in 30 s")
    assert "[unbootable]" not in night.node.call("kc-status").stdout


def test_failed_disk_comparison_is_not_retried_until_the_next_night(night: Night) -> None:
    night.record("compare", "web3", DAY, "the same")
    night.record("compare.failed", "web1", HOUR / 2, "ssh node2: refused")
    night.run()
    assert "compare" not in night.proven.read_text()
    night.record("compare.failed", "web1", 2 * HOUR, "ssh node2: refused")
    night.run()
    assert "compare web1\n" in night.proven.read_text()


def test_guest_whose_disk_comparison_ran_out_of_time_is_compared_last_the_next_night(night: Night) -> None:
    """A large disk could otherwise take every night, and never finish."""
    night.record("compare.failed", "web1", 20 * HOUR, "a backup is due")
    night.record("compare", "web3", 31 * DAY, "the same")
    night.run()
    assert night.proven.read_text().endswith("compare web3\ncompare web1\n")


def test_kc_night_aborts_a_running_disk_comparison_when_a_backup_is_due(night: Night) -> None:
    """A large disk could take days. The backup failed at first, and its retry becomes due meanwhile."""
    night.store(time.time() - 3 * HOUR)
    night.record("compare", "web3", DAY, "the same")
    night.record("backup", "web3", 60)
    night.record("backup.failed", "web1", HOUR / 2, FULL)
    failed, earlier = night.node.lib / "past/backup.failed/web1", f"{time.time() - 1.5 * HOUR:.0f} {FULL}"
    (night.node.base / "bin/kc-compare").write_text(
        f"#!/bin/sh\necho compare >> {night.log}\necho '{earlier}' > {failed}\nexec sleep 300\n")
    assert night.run() == ["compare", "web1"]
    assert (night.node.lib / "past/compare.failed/web1").read_text().endswith(" a backup is due\n")


def test_kc_night_records_failed_backups_and_ends_if_the_mounted_backup_store_hangs(
        night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kc_night, "POLL_INTERVAL", 0.1)
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 0.2)
    for program, script in (("kc-backup", f'for vm; do :; done; echo "$vm" >> {night.log}'), ("stat", "")):
        (night.node.base / "bin" / program).write_text(f"#!/bin/sh\n{script}\nexec sleep 300\n")
        (night.node.base / "bin" / program).chmod(0o755)
    night.run()
    for vm in ("web1", "web3"):
        assert "the store does not answer" in (night.node.lib / "past/backup.failed" / vm).read_text()


def test_backup_is_boot_tested_once_a_week(night: Night) -> None:
    night.record("compare", "web1", DAY, "the same")
    night.record("compare", "web3", DAY, "the same")
    night.record("prove", "web1", 6 * DAY)
    night.record("prove", "web3", 8 * DAY)
    night.run()
    assert night.proven.read_text() == "prove web3\n"


def test_failed_boot_test_is_retried_the_next_night_only_if_an_earlier_boot_test_passed(night: Night) -> None:
    """Each failure takes a quarter of an hour, so the others are retried after a week."""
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


def test_guests_own_backup_settings_override_those_of_the_cluster(night: Night) -> None:
    later = time.strftime("%H:%M", time.localtime(time.time() + HOUR))
    for vm, line in (("web1", "backup = no"), ("web3", f"backup_at = {later}")):
        file = night.node.etc / f"vm/{vm}.conf"
        file.write_text(f"{file.read_text()}{line}\n")
    assert night.run() == []


def test_failed_backup_is_retried_after_an_hour_and_is_no_alarm_yet(night: Night) -> None:
    night.full("web1")
    assert night.run() == ["web1", "web3"] and night.run() == []
    failed = (night.node.lib / "past/backup.failed/web1").read_text()
    assert failed.partition(" ")[2] == f"no backup: {FULL}\n"
    assert not night.alarms()
    night.record("backup.failed", "web1", 1.1 * HOUR, "no backup: no")
    assert night.run() == []  # it was tried a moment ago
    night.node.facts({"tried/backup/web1": f"{time.time() - 2 * HOUR:.0f}"})
    night.full("web1", False)
    assert night.run() == ["web1"]


def test_backup_of_a_long_stopped_guest_is_not_overdue_right_after_its_start(night: Night) -> None:
    night.record("backup.since", "web4", 30 * DAY)
    night.record("backup", "web4", 20 * DAY)
    assert not night.alarms()
    night.run()
    assert (night.node.lib / "past/backup.since/web4").read_text().endswith(" no\n")
    night.node.facts({"local/stopped/web4": "no 2", "peer/local/running/web4": ""})
    night.run()
    assert not (night.node.lib / "past/backup.since/web4").read_text().endswith(" no\n") and not night.alarms()


def test_backup_of_a_guest_that_is_stopped_every_night_becomes_overdue(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup", "web4", 4 * DAY)
    night.record("backup.since", "web4", 3 * DAY)  # the first morning after that backup
    night.run()
    assert not night.alarms()
    night.node.facts({"local/stopped/web4": "no 2", "peer/local/running/web4": ""})
    night.run()
    assert {*night.alarms()} == {"web4"}


def test_backup_becomes_overdue_if_both_nodes_are_off_every_night(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup", "web2", 4 * DAY)
    night.node.facts({"local/tells": f"{time.time() - HOUR:.0f}"})
    night.run()
    assert not night.alarms()
    assert int((night.node.lib / "past/backup.since/web2").read_text()) > time.time() - HOUR
    night.record("backup.since", "web2", 3 * DAY)  # that morning was three days ago
    night.run()
    assert {*night.alarms()} == {"web2"}


def test_first_backup_becomes_overdue_if_the_nodes_were_never_on_at_night(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web2", 4 * DAY)
    night.node.facts({"local/tells": f"{time.time() - HOUR / 2:.0f}"})
    night.run()
    assert {*night.alarms()} == {"web2"}


def test_nightly_backups_wait_while_guests_boot_after_a_failover(night: Night) -> None:
    since = time.clock_gettime(time.CLOCK_BOOTTIME)
    night.node.links(DEAD.replace("silence=0.000", f"silence={since - 60:.3f}"))
    assert night.run() == []
    night.node.links(DEAD.replace("silence=0.000", f"silence={since - 1000:.3f}"))
    assert night.run() == ["web1", "web3"]


def test_kc_night_refuses_to_run_while_another_kc_night_holds_the_lock(night: Night) -> None:
    (night.node.run / "lock").mkdir(exist_ok=True)
    (night.node.run / "lock/_night").touch()
    with subprocess.Popen(["flock", night.node.run / "lock/_night", "sleep", "60"]) as other:
        until(lambda: night.node.call("kc-night").returncode == 75)
        other.terminate()
    assert not night.log.exists()


def test_backups_run_only_once_even_if_their_results_cannot_be_recorded(night: Night) -> None:
    (night.node.lib / "past").write_text("")
    assert "could not record the result: " in night.node.call("kc-night").stderr
    assert night.run() == ["web1", "web3"] and night.run() == []


def test_dry_run_of_kc_night_prints_the_backup_commands_and_changes_nothing(night: Night) -> None:
    before = night.node.snapshot()
    done = night.node.call("kc-night", "--dry-run")
    assert done.returncode == 0 and "kc-backup" in done.stdout and night.node.snapshot() == before


def test_kc_night_with_the_option_exchange_prints_the_job_history_for_the_peer(night: Night) -> None:
    night.record("backup", "web2", DAY, "theirs")
    done = night.node.call("kc-night", "--exchange")
    assert done.returncode == 0 and done.stdout.startswith("backup/web2 ") and done.stdout.endswith(" theirs\n")


def test_backup_store_is_pruned_once_after_both_nodes_have_made_their_backups(night: Night) -> None:
    (night.node.base / "bin/kc-backup").write_text(f'#!/bin/sh\necho "$1" >> {night.log}\nexit 75\n')
    for vm in ("web1", "web3"):
        night.record("backup", vm, 60)
        night.record("prune.wanted", vm, 60)
    assert night.run() == [], "node2 has yet to back up web2"
    night.record("backup", "web2", 30)
    with State(str(night.node.run)).lock("lock/web2:restore"):
        assert night.run() == []
    assert night.run() == ["--prune"] and night.run() == [] and not night.alarms()


def test_boot_test_that_could_not_read_the_backup_is_retried_the_next_night(night: Night) -> None:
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


def test_backup_store_is_not_pruned_during_a_backup_on_either_node(night: Night) -> None:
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
def test_pruning_waits_for_a_guests_backup_unless_it_has_failed_for_weeks_or_the_backup_store_is_full(
        night: Night, days: int, why: str, prunes: bool) -> None:
    pruning_is_wanted(night)
    (night.node.lib / "past/backup/web2").unlink()
    night.record("backup.since", "web2", days * DAY)
    night.record("backup.failed", "web2", 60, why)
    assert night.run() == (["--prune"] if prunes else [])


def test_kc_status_reports_pruning_of_backups_that_has_failed_for_days(night: Night) -> None:
    pruning_is_wanted(night)
    night.record("prune.failed", "web1", 30, "pack is damaged")
    assert not night.alarms()
    night.record("prune.wanted", "web1", 4 * DAY)
    assert "has not been freed" in night.alarms()["web1"] and "pack is damaged" in night.alarms()["web1"]
    night.record("prune", "web1", 10)
    assert not night.alarms()


def test_boot_test_that_takes_too_long_to_read_the_backup_is_aborted_and_reported(
        night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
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


@pytest.mark.parametrize(("days", "proven"), [(30, ["web3"]), (0, [])])
def test_prove_every_sets_how_often_a_backup_is_read_back(night: Night, days: int, proven: list[str]) -> None:
    night.store(time.time() - HOUR, f"prove_every = {days}\n")
    night.record("prove", "web1", 29 * DAY)
    night.record("prove", "web3", 31 * DAY)
    assert night.run() == ["web1", "web3"]
    assert [line.split()[1] for line in night.proven.read_text().splitlines() if line.startswith("prove")] == proven

"""kc-status on overdue backups and failed boot tests."""

import json
import os
import time

import pytest

from tests.cli.night import DAY, FULL, HOUR, Night
from tests.cli.node import FakeNode


@pytest.fixture
def night(node: FakeNode) -> Night:
    return Night(node)


def test_backup_that_failed_to_boot_is_no_alarm_once_the_guests_backups_are_switched_off(night: Night) -> None:
    """Otherwise nothing would ever end the alarm."""
    night.record("prove", "web1", 8 * DAY, "in 30 s")
    night.record("prove.bad", "web1", DAY, "no login")
    assert "[unbootable]" in night.node.call("kc-status").stdout
    file = night.node.etc / "vm/web1.conf"
    file.write_text(f"{file.read_text()}backup = no\n")
    assert "[unbootable]" not in night.node.call("kc-status").stdout


@pytest.mark.clock("2030-12-31T23:59:59.5")
def test_two_nights_without_a_good_backup_are_an_alarm(night: Night) -> None:
    night.store(time.time() - 6 * HOUR)
    night.record("backup.since", "web1", 9 * DAY)
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup.since", "web4", 9 * DAY)
    good = night.record("backup", "web1", 2.2 * DAY)
    night.record("backup.failed", "web1", 5 * HOUR, f"no backup: {FULL}")
    night.record("backup", "web2", 1.2 * DAY)
    night.record("backup.failed", "web2", 5 * HOUR, f"no backup: {FULL}")
    since = time.strftime("%Y-%m-%d %H:%M", time.localtime(good))
    assert night.alarms() == {"web1": f"no good backup since {since}: {FULL}"}
    screen = night.node.call("kc-status").stdout
    assert "kc-backup web1" in screen and f"backups   of 2 of 4 guests; oldest: web1, {since[:10]}\n" in screen
    assert f"web1: no good backup since {since}: {FULL}" in night.node.call("kc-check").stdout
    metrics = night.node.call("kc-metrics").stdout
    age = metrics.partition('kisscluster_guest_backup_age_seconds{guest="web1"} ')[2].split()[0]
    assert int(2.2 * DAY) <= float(age) <= time.time() - good + 1
    night.record("backup", "web1", 60)
    assert not night.alarms()


def test_overdue_backup_names_the_peer_if_the_guest_runs_there(night: Night) -> None:
    night.record("backup.since", "web2", 9 * DAY)
    [(about, text)] = night.alarms().items()
    assert about == "web2" and text.endswith("type on node2") and "no good backup yet: none was started" in text


def test_nights_in_which_both_nodes_were_off_do_not_make_a_backup_overdue(night: Night) -> None:
    night.record("backup.since", "web2", 9 * DAY)
    night.record("backup", "web2", 9 * DAY)
    morning = f"{time.time() - 2 * HOUR:.0f}"
    night.node.facts({"local/tells": morning})
    assert not night.alarms()
    night.node.facts({"peer/local/tells": f"{time.time() - 5 * DAY:.0f}"})
    assert {*night.alarms()} == {"web2"}


@pytest.mark.parametrize("kind", ["backup", "backup.since"])
@pytest.mark.parametrize("file", ["kisscluster.conf", "vm/web1.conf"])
def test_deleted_backup_setting_is_an_alarm_until_backup_is_set_to_no(
        night: Night, file: str, kind: str) -> None:
    """The line may be lost before the first backup. web3 never had one, and web4 is stopped."""
    for vm in ("web1", "web4"):
        night.record(kind, vm, HOUR)
    night.node.configure()
    text = night.alarms()["web1"]
    assert {*night.alarms()} == {"web1", "web4"} and "the line `backup` is gone" in text and "`backup = no`" in text
    assert "web1, web4: no backups any more" in night.node.call("kc-check").stdout
    conf = night.node.etc / file
    conf.write_text(f"backup = no\n{conf.read_text()}")
    assert {*night.alarms()} == (set() if file == "kisscluster.conf" else {"web4"})


def test_overdue_backup_is_reported_even_if_no_backup_time_is_configured(night: Night) -> None:
    night.node.configure()
    conf = night.node.etc / "kisscluster.conf"
    conf.write_text(f"backup = /srv/backup\nbackup_at = ,\n{conf.read_text()}")
    night.record("backup.since", "web1", 9 * DAY)
    assert {*night.alarms()} == {"web1"}


def test_configuration_dated_in_the_future_hides_no_overdue_backup(night: Night) -> None:
    night.record("backup", "web2", 4 * DAY)
    for file, moment in (("kisscluster.conf", time.time() + 365 * DAY), ("vm/web2.conf", time.time() - 9 * DAY)):
        os.utime(night.node.etc / file, (moment, moment))
    assert {*night.alarms()} == {"web2"}


def test_backup_that_never_passed_a_boot_test_is_shown_but_is_no_alarm(night: Night) -> None:
    """kc-prove may not recognise that a guest is up. A line with `!` would also stop the playbook `upgrade`."""
    def screen() -> list[str]:
        return night.node.call("kc-status").stdout.splitlines()

    before = [line for line in screen() if line.startswith("!")]
    for vm in ("web1", "web2", "web3"):
        night.record("backup", vm, HOUR)
    night.record("prove.bad", "web1", HOUR, "web1_2026-12-21_020000: no login")
    night.record("prove.failed", "web2", HOUR, "not proven: it needs 4608 MiB of memory")
    assert [line for line in screen() if "unproven" in line] == [
        "  unproven  web1: no backup has passed a boot test; the last try: web1_2026-12-21_020000: no login",
        "  unproven  web2: no backup has passed a boot test; the last try: it needs 4608 MiB of memory",
        "  unproven  web3: no backup has had a boot test yet"]
    assert [line for line in screen() if line.startswith("!")] == before
    night.record("prove", "web1", 60, "in 30 s")
    rows = json.loads(night.node.call("kc-status", "--json").stdout)["vms"]
    assert [row["name"] for row in rows if row["unproven"]] == ["web2", "web3"]

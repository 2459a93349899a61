"""Which old backups kc-backup deletes after a new one. test_restic.py has the pruning of a repository."""

import re
import subprocess
import time
from pathlib import Path

import pytest
import yaml

from kisscluster.base.state import State
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put
from tests.cli.qemu_guest import Guest, HaltedGuest
from tests.cli.small_pair import SmallPair
from tests.cli.stores import SSH, SetClock, Site, nights


@pytest.fixture
def guest_type() -> type[Guest]:
    return HaltedGuest


@needs_root
@pytest.mark.parametrize("host", ["", "nas:"])
def test_backup_deletes_only_the_oldest_backups_of_that_guest_from_the_backup_store(
        node: FakeNode, guest: Guest, target: Path, host: str) -> None:
    """Backups of other guests and the administrator's files remain."""
    guest.io(0, "write -P 1 1M 4M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{host}{target}"\nbackups = 2\n{conf.read_text()}')
    (node.base / "bin/ssh").write_text(SSH)
    ending = ".tar.zst" if host else ""
    old = [f"web1_2026-11-{day}_020000" for day in (19, 20, 21)]
    others = [f"web1-a_2026-11-19_020000{ending}", f"web1_2026-11-19_020000.kept{ending}", "web1_2026-11-18_020000"]
    for name in (*old, *others):
        if host:
            (target / (f"{name}{ending}" if name in old else name)).touch()
        else:
            (target / name).mkdir()
            (target / name / ("notes" if name == others[2] else f"{name.split('_')[0]}.yml")).touch()
    done = node.call("kc-backup", "--nightly", "web1")
    assert done.returncode == 0, done.stderr
    left = {path.name for path in target.iterdir()}
    [made] = left - {*others, f"{old[2]}{ending}"}
    assert len(left) == 5 and f"backup='{host}{target}/{made}'" in done.stdout
    assert (node.lib / "past/backup/web1").read_text().endswith("web1_" + made[5:] + "\n") and guest.is_unharmed()
    if host:
        subprocess.run(["tar", "-xf", target / made, "-C", target], check=True)
    assert yaml.safe_load((target / made.removesuffix(ending) / "web1.yml").read_text())["disks"] == ["64M", "9M"]


@needs_root
def test_second_nightly_backup_of_a_day_replaces_the_first_and_not_an_older_days_backup(
        node: FakeNode, guest: Guest, target: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{target}"\nbackups = 2\nbackup_at = 00:00\n{conf.read_text()}')
    old, early = "web1_2020-11-19_020000", time.strftime("web1_%Y-%m-%d_000000", time.localtime(time.time() - 1))
    for name in (old, early):
        (target / name).mkdir()
        (target / name / "web1.yml").touch()
    assert node.call("kc-backup", "--nightly", "web1").returncode == 0
    kept, made = sorted(path.name for path in target.iterdir())
    assert kept == (old if made[:15] == early[:15] else early)  # midnight may have passed


@needs_root
def test_old_backup_is_not_deleted_while_it_is_being_restored(node: FakeNode, guest: Guest, target: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{target}"\nbackups = 1\n{conf.read_text()}')
    old = target / "web1_2026-11-19_020000"
    old.mkdir()
    (old / "web1.yml").touch()
    with State(str(node.run)).lock("lock/web1:restore"):
        assert node.call("kc-backup", "--nightly", "web1").returncode == 0 and old.exists()
    assert node.call("kc-backup", "--nightly", "web1").returncode == 0 and len(list(target.iterdir())) == 1


@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_setting_backup_keep_of_3_months_keeps_the_last_backup_of_the_newest_three_months(site: Site) -> None:
    site.configure("backups = 1")
    site.configure("backup_keep = 3 Months")
    for day in ("01-31", "02-01", "02-29", "03-15"):
        site.add(f"web1_2020-{day}_020000")
    site.back_up()
    assert [name[5:15] for name in site.listed()[:-1]] == ["2020-02-29", "2020-03-15"]


def fill(site: Site, names: list[str]) -> list[str]:
    for name in names:
        site.add(name)
    return names


@pytest.mark.parametrize("kind", ["folder"])
def test_backup_by_hand_deletes_no_nightly_one_and_each_deletion_is_printed(site: Site, set_clock: SetClock) -> None:
    old = fill(site, nights("2020-06-09", 14))
    set_clock("2020-06-10 02:00")
    night, before = site.node.call("kc-backup", "--nightly", "web1"), site.listed()
    set_clock("2020-06-10 10:30")
    assert site.node.call("kc-backup", "web1").returncode == 0 and site.listed()[:-1] == before
    assert before[:-1] == old[1:] and f"deleted {site.folder}/{old[0]}\n" in night.stderr


@pytest.mark.parametrize("kind", ["folder"])
def test_nothing_is_deleted_while_the_clock_is_a_month_behind(site: Site, set_clock: SetClock) -> None:
    site.configure("backup_keep = 8 weeks, 12 months")
    old = fill(site, nights("2020-04-30", 14, step=30) + nights("2020-06-10", 14))
    set_clock("2020-05-12 02:00")
    done = site.node.call("kc-backup", "--nightly", "web1")
    assert done.returncode == 0 and set(old) < set(site.listed()) and "dated in the future" in done.stderr
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 107 and site.listed()[:-1] == old


@pytest.mark.parametrize("kind", ["folder"])
@pytest.mark.parametrize("file", ["kisscluster.conf", "vm/web1.conf"])
def test_nothing_is_deleted_while_backup_keep_lacks_a_comma(site: Site, file: str) -> None:
    site.node.settle()
    site.node.facts({"local/running/web1": ""})
    old = fill(site, nights("2020-06-09", 40, step=9))
    site.configure("backup_keep = 8 weeks 12 months", file)
    for option in ("--nightly", "--prune"):
        done = site.node.call("kc-backup", option, "web1")
        assert set(old) <= set(site.listed()) and "8 weeks 12 months" in done.stderr
    assert done.returncode


@pytest.mark.parametrize("kind", ["folder"])
def test_unusually_many_deletions_are_a_warning_until_prune_is_typed_for_that_guest(site: Site) -> None:
    old = fill(site, nights("2020-06-09", 14))
    site.configure("backups = 4")
    site.back_up()
    assert site.listed()[:-1] == old
    assert site.node.call("kc-backup", "--prune", "--all", "--dry-run").stderr.count("would delete") == 11
    for arguments in (["--nightly", "web1"], ["web2"]):
        assert site.node.call("kc-backup", "--prune", *arguments).returncode == 0
    assert "old backups are not deleted (11 of 15)" in site.node.call("kc-status").stdout
    assert site.node.call("kc-backup", "--prune", "web1").stderr.count("deleted /") == 11
    assert site.listed()[:-1] == old[-3:] and "not deleted" not in site.node.call("kc-status").stdout


@pytest.mark.parametrize("kind", ["folder"])
def test_older_backups_are_not_pruned_after_the_last_one_was_lost(site: Site) -> None:
    old = fill(site, nights("2020-06-09", 2))
    site.back_up()
    max(site.folder.iterdir()).rename(site.node.base / "lost")
    site.configure("backups = 1")
    done = site.node.call("kc-backup", "--prune", "web1")
    assert site.listed() == old and done.returncode == 107 and "not in the store; correct that" in done.stderr


@pytest.mark.parametrize(("kind", "spelling"), [("folder", "/store"), ("restic", "Büro")])
def test_spelling_of_the_stores_path_does_not_change_what_is_deleted(site: Site, spelling: str) -> None:
    path = f"{site.node.base}/{spelling}"
    site.folder = site.folder.rename(path)
    site.configure(f"backup = {'restic:' if site.kind == 'restic' else ''}{path}")
    site.configure("backups = 1")
    site.add("web1_2020-01-01_020000")
    site.back_up()
    [made] = site.listed()
    site.add("web1_2020-01-02_020000")
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0 and site.listed() == [made]
    assert "_2020-" not in made and "backups   of 1 of 2" in site.node.call("kc-status").stdout


def test_backup_that_a_deleted_backup_keep_has_kept_waits_for_a_typed_prune(pair: SmallPair, store: Path) -> None:
    for name in nights("2020-06-09", 2, step=365):
        put(store / name / "web1.yml", "")
    for more in ("backup_keep = 2 years", ""):
        pair.create("web1", f"backups = 1\n{more}")
        done = pair.must("kc-backup", "--prune", "--nightly", "web1")
    assert "(1 of 2), because `backup_keep` no longer has 2 years; check that this is intended; then" in done.stderr
    assert f"deleted {store}/web1_2019" in pair.must("kc-backup", "--prune", "web1").stderr


def test_prune_frees_room_after_a_new_secret_and_names_what_stays(pair: SmallPair, store: Path) -> None:
    pair.create("web1")
    for _ in range(3):
        pair.must("kc-backup", "web1")
    (oldest := min(store.iterdir())).rename(f"{oldest}.mine")
    put(store / "gone_2020-01-01_020000/gone.yml", "")
    put(pair.node.etc / "secret", "another")
    pair.configure("backups = 1")
    text = pair.must("kc-backup", "--prune", "--all").stderr
    assert text.count("deleted /") == 1 and "2 backups: 1 protected; the newest 1 by hand (`backups = 1`)" in text
    heading = "Delete a retired guest's backups"
    assert "backups of no guest of this pair: 1;" in text and f'"{heading}" in ' in text
    assert f"## {heading}\n" in (Path(__file__).parents[3] / "docs/backup.md").read_text()


def test_prune_counts_what_each_setting_keeps(pair: SmallPair, store: Path) -> None:
    for name in nights("2020-06-04", 6):
        put(store / name / "web1.yml", "")
    pair.create("web1", "backups = 2\nbackup_keep = 2 months")
    kept = "web1 keeps 3 backups: 1 older (`backup_keep = 2 months`); the newest 2 nightly (`backups = 2`)\n"
    assert kept in pair.must("kc-backup", "--prune", "web1").stderr


def test_backup_of_a_guest_that_had_the_name_in_between_is_not_deleted(pair: SmallPair, store: Path) -> None:
    names = nights("2020-06-09", 3)
    for name, text in zip(names, ("", "identity: other", ""), strict=True):
        put(store / name / "web1.yml", text)
    pair.configure("backups = 1")
    pair.must("kc-backup", "--prune", "web1")
    assert sorted(path.name for path in store.iterdir()) == names[1:]


@needs_root
def test_warning_of_a_stopped_guest_ends_in_the_night_after_its_cause(pair: SmallPair, store: Path) -> None:
    pair.must("kc-backup", "--nightly", "web1")
    put(pair.node.lib / "past/prune.held/web1", "1700000000 node1 `backups` kept them while it was 14")
    assert "while it was 14; then the command deletes them" in pair.node.call("kc-status").stdout
    pair.must("kc-backup", "--nightly", "web1")
    assert "kept them" not in pair.node.call("kc-status").stdout and len(list(store.glob("web1_*"))) == 1


@needs_root
def test_dry_run_of_the_night_names_the_deletions_of_every_due_backup(pair: SmallPair, store: Path) -> None:
    pair.configure("backups = 1")
    pair.configure(f"backup_at = {time.strftime('%H:%M', time.localtime(time.time() - 3600))}")
    old = {store / f"{vm}_2026-11-19_020000" for vm in ("web1", "web2")}
    for folder in old:
        pair.create(vm := folder.name.partition("_")[0])
        put(folder / f"{vm}.yml", "")
    named = re.findall("would delete (.*)", pair.must("kc-night", "--dry-run").stderr)
    assert set(map(Path, named)) == old == set(store.iterdir())
    pair.must("kc-night")
    assert old.isdisjoint(store.iterdir())

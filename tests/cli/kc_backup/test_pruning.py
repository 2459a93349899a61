"""Which old backups kc-backup deletes after a new one. test_restic.py has the pruning of a repository."""

import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.state import State
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import Guest, HaltedGuest
from tests.cli.stores import SSH, Site

yaml: Any = pytest.importorskip("yaml")  # Ansible reads definitions with it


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
    done = node.call("kc-backup", "web1")
    assert done.returncode == 0, done.stderr
    left = {path.name for path in target.iterdir()}
    [made] = left - {*others, f"{old[2]}{ending}"}
    assert len(left) == 5 and f"backup='{host}{target}/{made}'" in done.stdout
    assert (node.lib / "past/backup/web1").read_text().endswith("web1_" + made[5:] + "\n") and guest.is_unharmed()
    if host:
        subprocess.run(["tar", "-xf", target / made, "-C", target], check=True)
    assert yaml.safe_load((target / made.removesuffix(ending) / "web1.yml").read_text())["disks"] == ["64M", "9M"]


@needs_root
def test_second_backup_of_a_day_replaces_the_first_and_not_an_older_days_backup(
        node: FakeNode, guest: Guest, target: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{target}"\nbackups = 2\n{conf.read_text()}')
    old, early = "web1_2020-11-19_020000", time.strftime("web1_%Y-%m-%d_000000", time.localtime(time.time() - 1))
    for name in (old, early):
        (target / name).mkdir()
        (target / name / "web1.yml").touch()
    assert node.call("kc-backup", "web1").returncode == 0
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
        assert node.call("kc-backup", "web1").returncode == 0 and old.exists()
    assert node.call("kc-backup", "web1").returncode == 0 and len(list(target.iterdir())) == 1


@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_setting_backup_keep_of_3_months_keeps_the_last_backup_of_the_newest_three_months(site: Site) -> None:
    site.configure("backups = 1")
    site.configure("backup_keep = 3 Months")
    for day in ("01-31", "02-01", "02-29", "03-15"):
        site.add(f"web1_2020-{day}_020000")
    site.back_up()
    assert [name[5:15] for name in site.listed()[:-1]] == ["2020-02-29", "2020-03-15"]

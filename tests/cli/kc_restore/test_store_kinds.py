"""kc-restore reads real backups from each kind of store, also those of earlier releases."""

import json
import subprocess
import time

import pytest

from tests.cli.node import until
from tests.cli.stores import Site
from tests.lab import history


@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_restore_reports_a_disk_that_the_backup_skipped_and_leaves_it_unchanged(site: Site) -> None:
    skipped = int(site.kind != "ssh")
    site.configure(f"backup_skip = {skipped}", "vm/web1.conf")
    site.back_up()
    assert not any(node["node-name"].startswith("kc-") for node in site.guest.ask("query-named-block-nodes"))
    site.configure("backup_skip = ,", "vm/web1.conf")  # the backup decides
    site.stop()
    done = site.restore("web1")
    assert done.returncode == 0 and site.is_restored(1 - skipped) and site.is_untouched(skipped), done.stderr
    assert f"disk {skipped} is not restored, because `backup_skip` left it out" in done.stderr


def released(site: Site, commit: str, *command: str) -> bytes:
    """Run a command of an earlier release, and return its output."""
    tree = site.node.base / "release"
    if not tree.exists():
        history.extract(commit, tree, "bin", "lib", "ansible")
    with site.node.beating():
        return subprocess.check_output([tree / "bin" / command[0], *site.node.argv(*command)[1:]],
                                       env=site.node.environment())


@pytest.mark.hours
@pytest.mark.parametrize(("kind", "commit"), [
    ("folder", "f08fbe7"), ("pipe", "f08fbe7"), ("pipe", "8ce1793"), ("pipe", "08077b03"), ("pipe", "db285af2"),
    ("folder", "2974fc89")])
def test_backups_written_by_earlier_releases_are_restored(site: Site, commit: str) -> None:
    site.configure("hardware = 1", "vm/web1.conf")
    if commit == "f08fbe7":
        site.node.configure()  # it has no key `backup`
        site.configure("accel = tcg", "vm/web1.conf")
    where = "-" if site.kind == "pipe" else str(site.folder)
    printed = released(site, commit, "kc-backup", "web1", where)
    if site.kind == "pipe":
        (site.folder / "web1.tar").write_bytes(printed)
    site.stop()
    [backup] = site.folder.iterdir()
    restored = site.restore(str(backup))
    assert restored.returncode == 0 and site.is_restored(), restored.stderr


@pytest.mark.clock(None)
@pytest.mark.parametrize(("kind", "commit"), [("restic", "db285af2"), *(
    pytest.param(kind, commit, marks=pytest.mark.hours)
    for kind in ("folder", "ssh") for commit in ("8ce1793", "08077b03", "db285af2"))])
def test_store_of_an_earlier_release_is_listed_restored_and_pruned(site: Site, commit: str) -> None:
    site.configure("hardware = 1", "vm/web1.conf")
    made: list[str] = []
    for byte in (1, 2):
        until(lambda: time.strftime("%H%M%S") not in "".join(made))
        site.guest.io(0, f"write -P {byte} 2M 64k")
        made.append(json.loads(released(site, commit, "kc-backup", "--json", "web1"))["backup"].rpartition("/")[2])
    site.stop()
    rows = json.loads(site.node.call("kc-restore", "--json").stdout)["backups"]
    assert [(row["vm"], row["backup"], row["note"]) for row in rows] == [("web1", name, "") for name in made]
    assert all(row["size"] > 1 << 20 and row["where"] == site.store for row in rows)
    assert "backups   of 1 of 2" in site.node.call("kc-status").stdout
    assert site.restore(made[0]).returncode == 0 and site.mark() == 1
    assert site.restore("web1").returncode == 0 and site.is_restored()
    site.configure("backups = 1")
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0 and site.listed() == made[1:]


@pytest.mark.hours
@pytest.mark.clock(None)
@pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])
def test_release_0_4_restores_our_backups(site: Site) -> None:
    """The peer may not be upgraded yet."""
    site.back_up()
    assert site.node.call("kc-backup", "--pair").returncode == 0
    site.stop()
    released(site, "db285af2", "kc-restore", "--yes", "web1")
    assert site.is_restored()

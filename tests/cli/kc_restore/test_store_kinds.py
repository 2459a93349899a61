"""kc-restore reads real backups from each kind of store, also those of earlier releases."""

import subprocess

import pytest

from tests.cli.stores import Site
from tests.lab.build import CHECKOUT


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


@pytest.mark.hours
@pytest.mark.parametrize(("kind", "commit"), [
    ("folder", "f08fbe7"), ("pipe", "f08fbe7"), *((kind, commit) for kind in ("folder", "ssh", "pipe")
                                                  for commit in ("8ce1793", "08077b03", "db285af2"))])
def test_backups_written_by_earlier_releases_are_restored(site: Site, commit: str) -> None:
    tree = site.node.base / "release"
    tree.mkdir()
    subprocess.run(f"git -c safe.directory='*' archive {commit} bin lib | tar -x -C {tree}", shell=True, cwd=CHECKOUT,
                   check=True)
    site.configure("hardware = 1", "vm/web1.conf")
    if commit == "f08fbe7":
        site.node.configure()  # it has no key `backup`
        site.configure("accel = tcg", "vm/web1.conf")
    where = {"folder": [str(site.folder)], "ssh": [], "pipe": ["-"]}[site.kind]
    with site.node.beating():
        done = subprocess.run([tree / "bin/kc-backup", *site.node.argv("kc-backup", "web1", *where)[1:]],
                              env=site.node.environment(), stdout=subprocess.PIPE, check=True)
    if site.kind == "pipe":
        (site.folder / "web1.tar").write_bytes(done.stdout)
    site.stop()
    [backup] = site.folder.iterdir()
    restored = site.restore(str(backup))
    assert restored.returncode == 0 and site.is_restored(), restored.stderr

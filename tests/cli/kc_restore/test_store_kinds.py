"""kc-restore reads real backups from each kind of store, also those of earlier releases."""

import json
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until
from tests.cli.small_pair import SmallPair
from tests.cli.stores import Site
from tests.lab import history
from tests.lab.package import RELEASED


def since(commit: str) -> tuple[str, ...]:
    return RELEASED[RELEASED.index(commit):]


# The first release could make no backup. The second wrote to a pipe, or to a folder that was named in the call.
WITH_STORE = {"folder": since("8ce1793"), "ssh": since("8ce1793"), "restic": since("db285af2")}
WITH_LABELS = since("2974fc89")
IN_CI = {("restic", "db285af2"), ("folder", RELEASED[-1])}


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


def released(node: FakeNode, commit: str, *command: str) -> bytes:
    """Run a command of an earlier release, and return its output."""
    tree = node.base / "release"
    if not tree.exists():
        history.extract(commit, tree, "bin", "lib", "ansible")
    with node.beating():
        return subprocess.check_output([tree / "bin" / command[0], *node.argv(*command)[1:]], env=node.environment())


@pytest.mark.hours
@pytest.mark.parametrize(("kind", "commit"), [("folder", "f08fbe7"), *(("pipe", one) for one in since("f08fbe7"))])
def test_single_backup_of_each_release_is_restored(site: Site, commit: str) -> None:
    site.configure("hardware = 1", "vm/web1.conf")
    if commit == "f08fbe7":
        site.node.configure()  # it has no key `backup`
        site.configure("accel = tcg", "vm/web1.conf")
    where = "-" if site.kind == "pipe" else str(site.folder)
    printed = released(site.node, commit, "kc-backup", "web1", where)
    if site.kind == "pipe":
        (site.folder / "web1.tar").write_bytes(printed)
    site.stop()
    [backup] = site.folder.iterdir()
    restored = site.restore(str(backup))
    assert restored.returncode == 0 and site.is_restored(), restored.stderr


@pytest.mark.clock(None)
@pytest.mark.parametrize(("kind", "commit"), [
    pytest.param(kind, commit, marks=() if (kind, commit) in IN_CI else pytest.mark.hours)
    for kind, commits in WITH_STORE.items() for commit in commits])
def test_store_of_each_release_is_listed_restored_and_pruned(site: Site, commit: str) -> None:
    site.configure("hardware = 1", "vm/web1.conf")
    nightly = ["--nightly"] if commit in WITH_LABELS else []  # without a label, every backup counts as nightly
    made: list[str] = []
    for byte in (1, 2):
        until(lambda: time.strftime("%H%M%S") not in "".join(made))
        site.guest.io(0, f"write -P {byte} 2M 64k")
        printed = released(site.node, commit, "kc-backup", "--json", *nightly, "web1")
        made.append(json.loads(printed)["backup"].rpartition("/")[2])
    site.stop()
    rows = json.loads(site.node.call("kc-restore", "--json").stdout)["backups"]
    assert [(row["vm"], row["backup"], row["note"]) for row in rows] == [("web1", name, "") for name in made]
    assert all(row["size"] > 1 << 20 and row["where"] == site.store for row in rows)
    assert "backups   of 1 of 2" in site.node.call("kc-status").stdout
    assert site.restore(made[0]).returncode == 0 and site.mark() == 1
    assert site.restore("web1").returncode == 0 and site.is_restored()
    site.configure("backups = 1")
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0 and site.listed() == made[1:]


@needs_root
@pytest.mark.hours
@pytest.mark.clock(None)
@pytest.mark.parametrize("commit", WITH_LABELS)
def test_pair_that_each_release_has_saved_is_restored_on_a_new_pair(tmp_path: Path, commit: str) -> None:
    old, new = (SmallPair(tmp_path / name, tmp_path / "store") for name in ("old", "new"))
    for vm in ("web1", "web2"):
        old.create(vm)
    ours = old.node.base / "bin/kc-backup"  # --all calls it for each guest
    ours.unlink()
    ours.symlink_to(old.node.base / "release/bin/kc-backup")
    released(old.node, commit, "kc-backup", "--all")
    assert list((tmp_path / "store").glob("_pair-*"))
    new.must("kc-restore", "--all", "--yes")
    assert new.data() == {"web1": "web1", "web2": "web2"}


@pytest.mark.hours
@pytest.mark.clock(None)
@pytest.mark.parametrize("kind", ["folder", "ssh", "restic", "pipe"])
def test_last_release_restores_our_backups(site: Site) -> None:
    """The peer may not be upgraded yet."""
    backup = site.back_up()
    assert site.node.call("kc-backup", "--pair").returncode == 0
    site.stop()
    released(site.node, RELEASED[-1], "kc-restore", "--yes", "--scratch", str(site.node.base), backup)
    assert site.is_restored()

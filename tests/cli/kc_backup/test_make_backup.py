"""kc-backup with a store that is full, or not mounted."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.cli.node import put
from tests.cli.stores import Site, nights


@contextmanager
def mounted(site: Site) -> Iterator[None]:
    """Move the store to a small file system."""
    copy = site.folder.rename(site.node.base / "copy")
    site.folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20M", "none", site.folder], check=True)
    try:
        shutil.copytree(copy, site.folder, dirs_exist_ok=True)
        yield
    finally:
        subprocess.run(["umount", "--lazy", site.folder], check=True)


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("kind", ["folder"])
def test_store_that_was_a_mount_is_refused_while_it_is_not_mounted(site: Site) -> None:
    with mounted(site):
        site.back_up()
    done = site.node.call("kc-backup", "web1")
    assert not os.listdir(site.folder) and done.returncode == 69 and f"{site.folder} is not mounted" in done.stderr
    assert done.stderr.endswith(f"delete its line in {site.node.lib}/store-mounts\n")
    put(site.node.lib / "store-mounts", "")
    site.back_up()


@pytest.mark.parametrize("kind", ["folder"])
def test_store_is_refused_while_its_mount_unit_is_not_started(site: Site) -> None:
    put(site.node.base / "root/etc/systemd/system/remote-fs.target.wants/a.mount", f"[Mount]\nWhere={site.folder}")
    done = site.node.call("kc-backup", "web1")
    assert not os.listdir(site.folder) and done.returncode == 69 and f"{site.folder} is not mounted" in done.stderr


def follow_advice(site: Site, free: int) -> subprocess.CompletedProcess[str]:
    """Fill the store except for that many bytes, and do what the failed backup says."""
    (site.folder / "rest").write_bytes(bytes(shutil.disk_usage(site.folder).free - free))
    done = site.node.call("kc-backup", "web1")
    assert done.returncode == 69 and "lower `backups`, and type: " in done.stderr, done.stderr
    site.configure("backups = 1")
    return site.node.call(*done.stderr.rpartition("type: ")[2].split())


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize(("kind", "free"), [("folder", 0), ("folder", 1 << 19), ("ssh", 0)])
def test_full_folder_is_usable_after_following_the_errors_advice(site: Site, free: int) -> None:
    for name in nights("2020-06-09", 5):
        site.add(name)
        (site.folder / (f"{name}.tar.zst" if site.kind == "ssh" else f"{name}/disk0.qcow2")).write_bytes(bytes(1 << 20))
    with mounted(site):
        assert follow_advice(site, free).returncode == 0
        site.back_up()


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("kind", ["restic", pytest.param("restic13", marks=pytest.mark.hours)])
@pytest.mark.parametrize("free", [0, 1 << 16])
@pytest.mark.hours
def test_full_repository_is_usable_after_following_the_errors_advice(site: Site, free: int) -> None:
    """One of restic's files holds both old and current data, and there is no room to rewrite it."""
    files = [site.node.base / name for name in ("old", "current")]
    for file in files:
        file.write_bytes(os.urandom(1 << 20))
    site.restic("backup", *map(str, files))
    site.restic("forget", "latest")
    site.add("web1_2020-01-01_020000", os.urandom(4 << 20))
    site.add("web1_2020-01-02_020000", files[1].read_bytes())
    with mounted(site):
        done = follow_advice(site, free)
        if not free:  # not even for a lock
            assert done.returncode == 69 and "move another file away" in done.stderr, done.stderr
            os.truncate(site.folder / "rest", (site.folder / "rest").stat().st_size - (1 << 16))
            done = site.node.call("kc-backup", "--prune", "--all")
        assert done.returncode == 0, done.stderr
        site.back_up()
        site.restic("check", "--read-data")

"""kc-restore from a repository of the real restic. `make worlds` repeats the tests with Debian 13's restic."""

import shutil

import pytest

from tests.cli.node import LOG_IN
from tests.cli.stores import Site

pytestmark = pytest.mark.parametrize("kind", ["restic", pytest.param("restic13", marks=pytest.mark.hours)])
OLD = "web1_2020-01-01_020000"


def test_restore_does_not_mistake_a_forged_restic_snapshot_for_the_backup_of_the_same_name(site: Site) -> None:
    site.back_up()
    [name] = site.listed()
    site.add(name.partition(".")[0])
    site.stop()
    done = site.restore(name.partition(".")[0])
    assert done.returncode == 107 and name in done.stderr and site.is_untouched()
    assert site.restore("web1").returncode == 0 and site.is_restored(), "the nodes have a record of the real backup"
    [forged] = set(site.listed()) - {name}
    assert "expected a complete tar archive" in site.restore(forged).stderr


def test_restore_does_not_silently_use_an_older_backup_if_the_newest_is_lost(site: Site) -> None:
    site.back_up()
    [snapshot] = site.folder.glob("snapshots/*")
    site.add(OLD)
    snapshot.unlink()
    done = site.restore("web1")
    assert done.returncode == 69 and f"found {OLD}" in done.stderr and "name the backup" in done.stderr


def test_restic_backup_is_restored_as_a_new_guest_on_a_pair_that_has_no_record_of_it(site: Site) -> None:
    site.back_up()
    site.stop()
    node = site.node
    shutil.rmtree(node.lib / "past")
    devices = node.volumes("mail", dict(enumerate(site.guest.sizes)), 31)
    create = f"sed /^mac/d {node.etc}/vm/web1.conf > {node.etc}/vm/mail.conf"
    for program, script in (("kc-configure", create), ("ssh", LOG_IN)):
        (node.base / "bin" / program).write_text(f"#!/bin/sh\n{script}\n")
        (node.base / "bin" / program).chmod(0o755)
    done = site.restore("web1", "--as", "mail")
    assert (done.returncode, done.stdout) == (0, "vm=mail running=no\n") and site.is_untouched(), done.stderr
    assert [device.read_bytes() for device in devices.values()] == [disk.read_bytes() for disk in site.guest.disks]


def test_restic_backup_is_still_found_after_it_was_tagged(site: Site) -> None:
    site.back_up()
    [first] = site.listed()
    site.restic("tag", "--add", "keep", first[-8:])
    site.add(OLD)
    site.configure("backups = 1")
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0
    _, tagged = site.listed()  # a protected backup does not count for `backups`
    site.stop()
    assert tagged != first and site.restore("-n", first).returncode == 0
    assert "kc-restore without an argument lists the names" in site.restore(tagged[-8:]).stderr
    assert site.restore("web1").returncode == 0 and site.is_restored()


def test_tagged_backup_of_a_guest_with_a_dot_in_its_name_is_found_by_its_old_name(site: Site) -> None:
    shutil.copy(site.node.etc / "vm/web2.conf", site.node.etc / "vm/mail.example.org.conf")
    site.add("mail.example.org_2020-06-01_020000")
    [name] = site.listed()
    site.restic("tag", "--add", "keep", name[-8:])
    assert "expected a complete tar archive" in site.restore(name).stderr, "its content is a dummy"

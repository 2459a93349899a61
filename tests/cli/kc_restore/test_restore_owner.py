"""A backup belongs to one guest of one pair, and the newest is the last one made."""

import json
import shutil
from contextlib import closing

import pytest

from tests.cli.node import FakeNode, put
from tests.cli.qemu_guest import MIB
from tests.cli.stores import SetClock, Site

SSH, FOLDER = (pytest.mark.parametrize("kind", [kind]) for kind in ("ssh", "folder"))


def reuse_name(site: Site) -> None:
    """web1 is now old7, and a new guest is called web1."""
    put(site.node.etc / "vm/old7.conf",
        "node = node1\nmemory = 64\ncpus = 1\nbridge = br0\nhardware = 3\nidentity = web1")
    put(site.node.etc / "definitions/vm/old7.yml", "was: web1")
    site.configure("identity = 3f2b6c1e-8a47-4d09-b5e3-7c1d9a0f4e62", "vm/web1.conf")
    site.node.facts({"local/stopped/old7": "yes 1"})


def owners(site: Site) -> list[str]:
    return [row["vm"] for row in json.loads(site.node.call("kc-restore", "--json").stdout)["backups"]]


@FOLDER
def test_new_guest_under_an_old_name_deletes_no_backup_of_the_earlier_guest(site: Site) -> None:
    site.add("web1_2020-01-01_020000")
    site.back_up()
    reuse_name(site)
    site.configure("backups = 1", "vm/web1.conf")
    site.back_up()
    assert owners(site) == ["old7", "old7", "web1"]


@SSH
def test_backup_follows_a_renamed_guest_and_does_not_overwrite_the_new_owner_of_its_name(site: Site) -> None:
    site.back_up_mark(1)
    reuse_name(site)
    site.stop()
    old = site.node.volumes("old7", dict(enumerate(site.guest.sizes)), 41)
    assert [site.restore(name).returncode for name in ("web1", *site.listed())] == [69, 107]
    assert site.restore("old7").returncode == 0 and old[0].read_bytes()[2 * MIB] == 1 and site.is_untouched()


@SSH
def test_two_pairs_with_one_name_and_one_store_keep_and_restore_their_own_backups(
        site: Site, tmp_path_factory: pytest.TempPathFactory, set_clock: SetClock) -> None:
    with closing(Site(FakeNode(tmp_path_factory.mktemp("other")), "ssh")) as other:
        other.configure(f"backup = {site.store}")
        other.configure("backups = 1")
        for byte, pair in enumerate((site, other), 1):
            put(pair.node.etc / "secret", str(byte))
            set_clock(f"2020-06-0{byte} 02:00")
            pair.back_up_mark(byte)
    site.stop()
    assert site.restore("web1").returncode == 0 and site.mark() == 1
    done = site.restore(max(site.listed()))
    assert done.returncode == 107 and "another pair" in done.stderr and site.mark() == 1


@SSH
def test_pair_keeps_its_backups_when_its_secret_changes(site: Site) -> None:
    site.configure("backups = 2")
    put(site.node.etc / "secret", "first")
    for byte in (1, 2, 3):
        site.back_up_mark(byte)
        put(site.node.etc / "secret", "second")
    put(site.node.etc / "secret", "third")
    site.stop()
    older, _ = site.listed()
    assert site.restore("web1").returncode == 0 and site.mark() == 3
    assert site.restore(older).returncode == 0 and site.mark() == 2


@FOLDER
def test_new_pair_takes_a_guests_former_name_for_its_newest_backup(site: Site) -> None:
    """The guest web9 was renamed to web1."""
    put(site.folder / "web9_2020-01-01_020000/web9.yml", "disks: [3M, 1M]")
    site.configure("identity = web9", "vm/web1.conf")
    site.back_up()
    site.stop()
    shutil.rmtree(site.node.lib / "past")
    put(site.node.etc / "secret", "new")
    site.restore(min(site.listed()), "--as", "web1")
    site.reset_devices()
    assert f"from {min(site.folder.iterdir())}\n" in site.restore("web9").stderr and site.is_restored()
    (site.node.etc / "vm/web1.conf").unlink()
    assert owners(site) == ["web1", "web1"]


@pytest.mark.parametrize("kind", ["folder", "ssh"])
def test_newest_backup_is_restored_after_it_was_renamed_to_protect_it(site: Site, set_clock: SetClock) -> None:
    for day in (1, 2):
        set_clock(f"2020-06-0{day} 02:00")
        site.back_up_mark(day)
    newest = max(site.folder.iterdir())
    newest.rename(f"{newest}.before-upgrade")
    site.stop()
    done = site.restore("web1")
    assert done.returncode == 0 and site.mark() == 2, done.stderr


@SSH
@pytest.mark.parametrize("days", [("04-30", "06-10", "05-11"), ("06-10", "05-11", "06-12")])
def test_last_backup_is_restored_although_a_clock_is_or_was_behind(
        site: Site, set_clock: SetClock, days: tuple[str, ...]) -> None:
    for byte, day in enumerate(days[:2], 1):
        set_clock(f"2020-{day} 02:00")
        site.back_up_mark(byte)
    site.stop()
    set_clock(f"2020-{days[2]} 09:00")
    assert site.restore("web1").returncode == 0 and site.mark() == 2

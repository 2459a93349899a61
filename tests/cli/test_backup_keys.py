"""The keys backup_keep and backup_skip, in every kind of store."""

import pytest

from tests.cli.stores import Site

pytestmark = pytest.mark.parametrize("kind", ["folder", "ssh", "restic"])


def test_months_are_kept_beside_the_newest(site: Site) -> None:
    site.configure("backups = 1")
    site.configure("backup_keep = 3 Months")
    for day in ("01-31", "02-01", "02-29", "03-15"):
        site.add(f"web1_2020-{day}_020000")
    site.back_up()
    assert [name[5:15] for name in site.listed()[:-1]] == ["2020-02-29", "2020-03-15"]


def test_a_disk_that_is_left_out_is_named_and_left_alone(site: Site) -> None:
    skipped = int(site.kind != "ssh")
    site.configure(f"backup_skip = {skipped}", "vm/web1.conf")
    site.back_up()
    assert not any(node["node-name"].startswith("kc-") for node in site.guest.ask("query-named-block-nodes"))
    site.configure("backup_skip = ,", "vm/web1.conf")  # the backup decides
    site.stop()
    done = site.restore("web1")
    assert done.returncode == 0 and site.is_restored(1 - skipped) and site.is_untouched(skipped), done.stderr
    assert f"disk {skipped} is not restored, because `backup_skip` left it out" in done.stderr

"""The lines of docs/backup.md that delete a retired guest's backups, for each kind of store."""

import re
from contextlib import closing

import pytest

from tests.cli.pages.shell import Shell
from tests.cli.stores import Site
from tests.lint.project import text

pytestmark = pytest.mark.long
KINDS = ("folder", "ssh", "restic")  # in the page's order


def type_recipe(shell: Shell, site: Site, guest: str) -> None:
    section = text("docs/backup.md").partition("## Delete a retired guest's backups\n")[2].partition("\n## ")[0]
    listing, *deletions = re.findall(r"^ {4}(.*)", section, re.M)
    lines = f"{listing}\n{deletions[KINDS.index(site.kind)]}".replace("mail", guest).replace("backup@nas", "nas")
    shell.variables["RESTIC_CACHE_DIR"] = str(shell.base / "cache")
    done = shell.run(re.sub("/srv/backup|sftp:restic@nas:pair", str(site.folder), lines))
    assert done.status == 0, done.err


@pytest.mark.parametrize("kind", KINDS)
def test_recipe_deletes_a_guests_backups_only_when_it_is_gone(shell: Shell, kind: str) -> None:
    with closing(Site(shell.node, kind)) as site:
        site.back_up()
    site.add("web2_2020-01-01_020000")
    own, other = site.listed()
    type_recipe(shell, site, "web1")
    assert site.listed() == [own, other]
    site.stop()
    (shell.node.etc / "vm/web1.conf").unlink()
    type_recipe(shell, site, "web1")
    assert site.listed() == [other]

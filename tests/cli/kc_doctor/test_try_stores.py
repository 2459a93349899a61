"""kc-doctor tries the backup store from this node."""

import re
import subprocess

import pytest

from tests.cli.stores import Site


@pytest.mark.parametrize("kind", ["restic", pytest.param("restic13", marks=pytest.mark.hours)])
@pytest.mark.needs("namespaces")
def test_doctor_reports_a_world_readable_restic_password_and_a_read_only_restic_repository(site: Site) -> None:
    (site.node.etc / "backup.password").chmod(0o644)
    found = site.node.call("kc-doctor").stdout
    assert "chmod 600" in found and "cannot use the store" not in found and not list(site.folder.glob("locks/*"))
    subprocess.run(["mount", "--bind", "-o", "ro", site.folder, site.folder], check=True)
    try:
        assert re.search("cannot use the store.*read-only file system", site.node.call("kc-doctor").stdout)
    finally:
        subprocess.run(["umount", "--lazy", site.folder], check=True)

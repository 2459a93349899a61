"""A guest exported to Proxmox by docs/import.md keeps its settings: kc-import reads them back."""

import subprocess
from pathlib import Path

import pytest
import yaml

from tests.cli.node import BIN
from tests.cli.pages.export_page import ROWS, apply_change, page_commands

pytestmark = pytest.mark.needs("libraries")

# Writes its options in the format of Proxmox's guest file
QM = """#!/bin/sh
test "$1" = create || exit 0
shift 2
while test $# -gt 1; do echo "${1#--}: $2" | sed 's/:0,import-from=[^,]*/:vm-100-disk-0/'; shift 2; done > 100.conf
"""


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row[0])
def test_guest_exported_to_proxmox_is_imported_back_with_the_same_settings(
        row: tuple[str, str, str], tmp_path: Path) -> None:
    programs = {"ssh": '#!/bin/sh\nshift; exec sh -c "$*"\n', "scp": "#!/bin/sh\n", "qm": QM}
    for name, text in programs.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    subprocess.run(["sh", "-ec", apply_change(page_commands("To Proxmox"), row[2])], cwd=tmp_path, check=True,
                   env={"PATH": f"{tmp_path}:/usr/bin:/bin"})
    done = subprocess.run([BIN / "kc-import", tmp_path / "100.conf"], capture_output=True, text=True, check=True)
    found = yaml.safe_load(done.stdout)
    key, value = row[0].split(": ")
    assert found[key] == value, done.stdout
    assert found["identity"] == "73686f70-0000-8000-8000-000000000000" and found["mac"] == ["52:54:00:12:34:56"]
    assert (found["memory"], found["cpus"]) == (2048, 2)


def test_test_suite_finds_more_than_five_settings_in_the_table_of_export_md() -> None:
    assert len(ROWS) > 5

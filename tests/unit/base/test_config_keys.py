"""One entry declares a key. The digest, the definitions and the restore follow it."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import kisscluster
from kisscluster.base.config import Vm, derived_mac

NEW_KEYS = """\
    sound: Annotated[str, GuestKey(SWITCH, "no or yes", is_hardware=True, from_backup=True)] = "no"
    slic: Annotated[str, GuestKey("string", "a file", is_hardware=True, from_backup=False)] = ""
"""
TRIAL = r"""
from kisscluster.backup.store import saved_definition
from kisscluster.base.config import parse_vm
from kisscluster.configure.decide import conf_text

base = "node = a\nmemory = 64\ncpus = 1\nbridge = br0\n"
old, new = (parse_vm("f", "w", text.encode(), ["a", "b"], 9) for text in (base, base + conf_text.line("sound", True)))
saved = saved_definition.read("f", "w", "disks: [1G]\nsound: 'yes'\nslic: /srv/table.bin\n")
print(old.edition, old.edition != new.edition, conf_text.needing_restart(old, new))
print(saved.values(), saved.needs_approval)
"""


def with_keys(tmp_path: Path, keys: str) -> subprocess.CompletedProcess[str]:
    shutil.copytree(Path(kisscluster.__file__).parent, tmp_path / "kisscluster")
    file = tmp_path / "kisscluster/base/config.py"
    file.write_text(file.read_text().replace('    shown: str = ""', keys + '    shown: str = ""'))
    return subprocess.run([sys.executable, "-c", TRIAL], cwd=tmp_path, capture_output=True, text=True, check=False)


def test_new_guest_key_needs_only_its_entry(tmp_path: Path) -> None:
    edition = Vm("w", "a", 64, 1, ("br0",), (derived_mac("w", 0),), hardware=9).edition
    assert with_keys(tmp_path, NEW_KEYS).stdout == f"{edition} True ['sound']\n{{'sound': 'yes'}} ['slic']\n"


@pytest.mark.parametrize("entry", [
    '"string", "a file"', 'Key("string", "a file")', 'GuestKey("string", "a file", is_hardware=True)',
    'GuestKey("string", "a file", from_backup=False)'])
def test_guest_key_must_state_both_properties(tmp_path: Path, entry: str) -> None:
    error = with_keys(tmp_path, f'    slic: Annotated[str, {entry}] = ""\n').stderr.splitlines()[-1]
    assert error.startswith("TypeError") and "GuestKey" in error

"""Configuration files that are missing, in another encoding, or not regular files."""

import os
from pathlib import Path

import pytest

from kisscluster.base.config import digest, load, load_vms
from kisscluster.base.exits import Failure
from tests.unit.base.config_files import GOOD, VM, error_text, load_text


def test_error_for_a_missing_configuration_file_names_it(tmp_path: Path) -> None:
    with pytest.raises(Failure) as raised:
        load(str(tmp_path / "nothing.conf"))
    assert "nothing.conf" in error_text(raised)


@pytest.mark.parametrize("encoding", ["latin-1", "utf-16", "utf-8-sig", "utf-8"])
def test_configuration_file_with_a_non_ascii_comment_loads_in_latin_1_utf_16_and_utf_8(
        tmp_path: Path, encoding: str) -> None:
    found = load_text(tmp_path)
    Path(found.file).write_bytes(f"# B\xfcro\n{GOOD}".encode(encoding))
    assert load(found.file).cluster == "demo"


def test_pipe_broken_link_or_folder_among_the_guest_files_is_reported_and_the_others_still_load(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM)
    os.mkfifo(tmp_path / "vm/pipe.conf")
    (tmp_path / "vm/gone.conf").symlink_to("nowhere")
    (tmp_path / "vm/folder.conf").mkdir()
    vms, lines = load_vms(found)
    assert [vm.name for vm in vms] == ["web1"]
    assert {line.split(".conf")[0].rpartition("/")[2] for line in lines} == {"pipe", "gone", "folder"}
    before = digest(found)
    (tmp_path / "vm/gone.conf").unlink()
    assert digest(found) != before

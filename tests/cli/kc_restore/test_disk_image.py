"""An image in the store that somebody changes between its check and its restore."""

import os
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from kisscluster.backup.store import reader
from kisscluster.base.exits import Failure
from tests.cli.bad_images import name_data_file
from tests.cli.qemu_guest import MIB


def test_restore_reads_no_host_file_if_the_qcow2_header_is_changed_after_its_check(
        backup: Path, secret: Path, tmp_path: Path) -> None:
    device = tmp_path / "device"
    device.write_bytes(bytes(2 * MIB))
    with closing(reader.opened(str(backup), "")) as opened:
        found = opened.read({1: 2 * MIB}, int)
        name_data_file(backup / "disk1.qcow2", secret)
        info = subprocess.run(["qemu-img", "info", backup / "disk1.qcow2"], capture_output=True, text=True)
        assert f"data file: {secret}" in info.stdout
        opened.write(found, {1: str(device)}, int)
    assert set(device.read_bytes()) == {8}


def test_image_truncated_after_the_check_fails_the_restore(backup: Path, tmp_path: Path) -> None:
    (backup / "disk1.qcow2").unlink()
    for file in (backup / "disk1.raw", tmp_path / "device"):
        file.write_bytes(bytes(2 * MIB))
    with closing(reader.opened(str(backup), "")) as opened:
        found = opened.read({1: 2 * MIB}, int)
        os.truncate(backup / "disk1.raw", 4096)
        with pytest.raises(Failure, match="truncated while it was read"):
            opened.write(found, {1: str(tmp_path / "device")}, int)

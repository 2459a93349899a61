"""A real QEMU writes a guest's UEFI variables to the page cache, and the watch notices that."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.hypervisor import hardware, variable_watch
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.serial_guest import TIMEOUT, VM
from tests.lab import flash
from tests.lab.pair import wait

pytestmark = pytest.mark.needs("qemu-system-x86_64", "socat")


@pytest.fixture
def qmp(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Qmp]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(hardware, "FIRMWARE", "")
    Path("CODE_4M.fd").write_bytes(bytes(flash.CODE))
    Path("store").write_bytes(b"\xff" * hardware.VARIABLES)
    vm = VM._replace(firmware="uefi", extra=flash.options("qtest"))
    words = hardware.arguments(vm, ".", [], hardware.Volumes([], "store"))
    with subprocess.Popen(["qemu-system-x86_64", "-S", *words]) as qemu:
        try:
            wait(Path("qtest").exists, TIMEOUT, "QEMU's last socket")
            with Qmp("./qmp", TIMEOUT) as connection:
                yield connection
        finally:
            qemu.kill()


def program(data: bytes) -> None:
    subprocess.check_output(flash.client("qtest").split(), input=flash.programming(0, data), text=True)
    assert Path("store").read_bytes().startswith(data)


def test_writes_of_uefi_variables_do_not_wait_for_the_disk_but_are_flushed(qmp: Qmp) -> None:
    process = Path("/proc", Path("pid").read_text().strip())
    (fd,) = (link.name for link in (process / "fd").iterdir() if link.readlink().name == "store")
    flags = int((process / "fdinfo" / fd).read_text().split()[3], 8)
    assert not flags & (os.O_DIRECT | os.O_DSYNC)
    (drive,) = (drive for drive in qmp.items("query-block") if drive["qdev"].endswith("flash1"))
    assert drive["inserted"]["cache"] == {"direct": False, "writeback": True, "no-flush": False}


def test_watch_reports_only_writes_since_it_began(qmp: Qmp) -> None:
    for data in (b"a", b"b"):
        variable_watch.begin(qmp)
        assert not variable_watch.saw_write(qmp)
        program(data)
        assert variable_watch.saw_write(qmp)

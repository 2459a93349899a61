"""The log of a guest's serial console. container/test_console.py has the unit's tmpfs."""

import os
from pathlib import Path

import pytest

from kisscluster.base.state import State
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.console_log import KEPT, LINES, last_lines, read, trim
from kisscluster.hypervisor.hardware import Volumes
from tests.unit.hypervisor.machine import VM

OUTPUT = b"".join(b"line %d\r\n" % number for number in range(50_000))


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> State:
    """This process plays web1's QEMU."""
    monkeypatch.setattr(qemu, "is_qemu", lambda pid, name: True)
    (tmp_path / "console").mkdir()
    state = State(str(tmp_path))
    state.write("vm/web1/pid", str(os.getpid()))
    return state


def test_trim_frees_all_but_the_end_while_the_log_grows(run: State) -> None:
    with open(qemu.console_file(run.root), "ab", buffering=0) as log:
        for _ in range(3):
            trim(run, "web1")
            assert os.fstat(log.fileno()).st_blocks * 512 < 2 * KEPT
            log.write(OUTPUT)
    trim(run, "web1")
    assert read(run, "web1") == OUTPUT[-KEPT:]


@pytest.mark.parametrize("kind", ["missing", "link", "pipe"])
def test_only_a_regular_file_is_read_or_trimmed(run: State, kind: str, tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_bytes(OUTPUT)
    if kind == "link":
        os.symlink(other, qemu.console_file(run.root))
    elif kind == "pipe":
        os.mkfifo(qemu.console_file(run.root))
    trim(run, "web1")
    assert read(run, "web1") == b"" and other.read_bytes() == OUTPUT


def test_qemu_writes_no_log_without_a_file_system_that_limits_it(run: State) -> None:
    assert "logfile=" not in " ".join(qemu.command(VM, run.root, Volumes([""])))


@pytest.mark.parametrize(("output", "shown"), [
    (b"", ""), (b"\x1b[0;32m  OK \x1b[0m\r\n\r\nlogin: ", "  OK\nlogin: "),
    (b"\x1b[H\x1b[J\x1b[2;1HGNU GRUB\x1b[5;3H*Debian   \x1b[6;3H   \x1b[5;78H", "GNU GRUB\n*Debian\n"),
    (b"a\x1b[6n\x1bc\x1b]11;?\a\x1bP+q6E\x1b\\b", "ab"), (b"\x05\xc2\x9b\xff\x1b", "??\ufffd?")])
def test_earlier_output_becomes_plain_text(output: bytes, shown: str) -> None:
    assert last_lines(output) == shown


def test_only_the_last_lines_are_shown() -> None:
    assert last_lines(OUTPUT).splitlines() == OUTPUT.decode().splitlines()[-LINES:]

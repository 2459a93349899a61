"""The fence command that docs/fencing.md shows, against a management board made of software."""

from __future__ import annotations

import re
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.base.config import load
from kisscluster.base.run import SHELL, run
from tests.lab.pair import slowness
from tests.lint.project import tool
from tests.lint.test_examples import PAIRS

PASSWORD = "geheim"
# one that speaks IPMI 2.0 has a guid; the power is off a second after it was told so
BOARD = """\
name "board"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 {port}
priv_limit admin
allowed_auths_admin md5
guid a123456789abcdefa123456789abcdef
endlan
chassis_control "{folder}/power"
user 2 true "kc" "{password}" admin 10 md5
"""
CONTROLLER = "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n"
POWER = """\
#!/bin/sh
# get power | set power 0
cd {folder} || exit
if test "$1" = set; then
    echo >> told
    (sleep 1; touch off) > /dev/null &
elif test -e off; then
    echo power:0
else
    echo power:1
fi
"""


@pytest.fixture
def silent() -> Iterator[int]:
    """The port of a board that answers nothing."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as deaf:
        deaf.bind(("127.0.0.1", 0))
        yield deaf.getsockname()[1]


@pytest.fixture
def board(tmp_path: Path) -> Iterator[int]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    (tmp_path / "state").mkdir()
    (tmp_path / "board").write_text(BOARD.format(port=port, folder=tmp_path, password=PASSWORD))
    (tmp_path / "controller").write_text(CONTROLLER)
    (tmp_path / "power").write_text(POWER.format(folder=tmp_path))
    (tmp_path / "power").chmod(0o755)
    places = {"-c": tmp_path / "board", "-f": tmp_path / "controller", "-s": tmp_path / "state"}
    argv = [tool("ipmi_sim"), "-n", *(str(word) for pair in places.items() for word in pair)]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as process:
        yield port
        process.kill()


def command(tmp_path: Path, port: int, monkeypatch: pytest.MonkeyPatch) -> str:
    """As the page has it, but for where the board and the password are; this board knows no newer cipher than 3."""
    tool("ipmitool")
    monkeypatch.setenv("KC_NODE", "node1")
    (tmp_path / "kisscluster.conf").write_text(PAIRS["fencing"]())
    (tmp_path / "password").write_text(PASSWORD + "\n")
    out = load(str(tmp_path / "kisscluster.conf")).peer.fence
    changes = {"-H 192.0.2.22 ": f"-H 127.0.0.1 -p {port} -C 3 ", "/etc/kisscluster/board": str(tmp_path / "password")}
    for old, new in changes.items():
        assert out.count(old) == 1
        out = out.replace(old, new)
    return out


def test_it_ends_with_0_once_the_power_is_off(tmp_path: Path, board: int, monkeypatch: pytest.MonkeyPatch) -> None:
    line = command(tmp_path, board, monkeypatch)
    assert run(SHELL, 60, line).status == 0
    assert (tmp_path / "off").exists()
    told = (tmp_path / "told").read_text()
    assert run(SHELL, 60, line).status == 0 and (tmp_path / "told").read_text() == told  # it was off


def test_it_fails_in_time_where_nothing_answers(tmp_path: Path, silent: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Well below the 30 s of fence_timeout, so that it is tried more than once."""
    assert run(SHELL, 12 * slowness(), command(tmp_path, silent, monkeypatch)).status == 1


def test_both_nodes_get_the_same_command() -> None:
    first, second = re.findall(r'fence += """(.*?)"""', PAIRS["fencing"](), re.S)
    assert first.replace("192.0.2.21", "192.0.2.22") == second

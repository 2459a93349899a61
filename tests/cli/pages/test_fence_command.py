"""The fence command that docs/fencing.md shows, against a simulated management board."""

import re
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.base.config import load
from kisscluster.base.run import SHELL, run
from tests.lab.host import tool
from tests.lab.pair import slowness
from tests.lint.project import text

PASSWORD = "geheim"
# IPMI 2.0 needs a guid. The power goes off a second after the request.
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
    echo >> requests
    (sleep 1; touch off) > /dev/null &
elif test -e off; then
    echo power:0
else
    echo power:1
fi
"""


@pytest.fixture
def dead_board() -> Iterator[int]:
    """The port of a board that answers nothing."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind(("127.0.0.1", 0))
        yield listener.getsockname()[1]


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


def page_configuration() -> str:
    """The page's kisscluster.conf."""
    found = re.search(r"^( *)cluster  = demo.*\n(?:\1.*\n| *\n)*", text("docs/fencing.md"), re.M)
    assert found
    return found[0]


def fence_command(tmp_path: Path, port: int, monkeypatch: pytest.MonkeyPatch) -> str:
    """The page's command, with this board's address and password file. The board has no cipher above 3."""
    tool("ipmitool")
    monkeypatch.setenv("KC_NODE", "node1")
    (tmp_path / "kisscluster.conf").write_text(page_configuration())
    (tmp_path / "password").write_text(PASSWORD + "\n")
    out = load(str(tmp_path / "kisscluster.conf")).peer.fence
    changes = {"-H 192.0.2.22 ": f"-H 127.0.0.1 -p {port} -C 3 ",
               "/etc/kisscluster/passwords/board": str(tmp_path / "password")}
    for old, new in changes.items():
        assert out.count(old) == 1
        out = out.replace(old, new)
    return out


def test_documented_ipmi_command_exits_with_0_once_the_power_is_off(
        tmp_path: Path, board: int, monkeypatch: pytest.MonkeyPatch) -> None:
    line = fence_command(tmp_path, board, monkeypatch)
    assert run(SHELL, 60, line).status == 0
    assert (tmp_path / "off").exists()
    requests = (tmp_path / "requests").read_text()
    assert run(SHELL, 60, line).status == 0 and (tmp_path / "requests").read_text() == requests  # it was off


def test_documented_ipmi_command_fails_in_time_if_the_board_does_not_answer(
        tmp_path: Path, dead_board: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Well below the 30 s of fence_timeout, so that it is tried more than once."""
    assert run(SHELL, 12 * slowness(), fence_command(tmp_path, dead_board, monkeypatch)).status == 1


def test_documented_ipmi_commands_of_both_nodes_differ_only_in_the_address() -> None:
    first, second = re.findall(r'fence += """(.*?)"""', page_configuration(), re.S)
    assert first.replace("192.0.2.21", "192.0.2.22") == second

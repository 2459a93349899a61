"""The tables that kc-list prints. tests/cli has the whole command."""

from types import SimpleNamespace

import pytest

from kisscluster.hypervisor.usage import Rates
from kisscluster.monitoring.status.guest_row import Place, State
from kisscluster.monitoring.status.list_table import ByNode, Row, print_long, print_short, short

RUNNING = SimpleNamespace(name="web1", runs_on="node1", place=Place.HERE, state=State.RUNNING)
STOPPED = SimpleNamespace(name="web1", runs_on="-", place=Place.NOWHERE, state=State.STOPPED)
WEB = Row(RUNNING, memory=2048, cpus=4, addresses=["192.0.2.31"], disks=[20480, 1536], rates=Rates())


def lines(capsys: pytest.CaptureFixture[str]) -> list[str]:
    return [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]


@pytest.mark.parametrize(("size", "text"), [(1023, "0"), (512 << 10, "512K"), (1536 << 20, "1.5G"),
                                            ((2 << 30) - 1, "1.9G"), ((500 << 30) - 1, "499G"), (2 << 40, "2T")])
def test_sizes_in_kc_list_are_rounded_down(size: int, text: str) -> None:
    assert short(size) == text


def test_short_list_keeps_the_column_order_that_scripts_rely_on(capsys: pytest.CaptureFixture[str]) -> None:
    print_short([WEB])
    assert lines(capsys) == ["VM RUNS ON STATE MEMORY CPUS ADDRESSES", "web1 node1 running 2G 4 192.0.2.31"]


def test_kc_list_shows_an_unknown_load_as_question_marks_unlike_an_idle_or_stopped_guest(
        capsys: pytest.CaptureFixture[str]) -> None:
    idle = WEB._replace(rates=Rates(0, 0, 0))
    print_long([WEB, idle, WEB._replace(guest=STOPPED)], {"node1": 0}, {})
    assert [line.split()[6:9] for line in lines(capsys)[1:4]] == [["?"] * 3, ["0%", "0", "0"], ["-"] * 3]


@pytest.mark.parametrize(("memory", "line"), [
    ({"node1": 4096, "node2": 1024}, "memory 1G 4G 1G"),
    ({"node1": 4096, "node2": None}, "memory at most 4G 4G ?"),
    ({"node1": -512, "node2": None}, "memory 0 lacks 512M ?"),
    ({"node1": None, "node2": None}, "memory ? ? ?"),
])
def test_memory_shown_as_left_for_a_new_guest_is_that_of_the_fuller_node(
        capsys: pytest.CaptureFixture[str], memory: ByNode, line: str) -> None:
    print_long([], memory, {})
    assert lines(capsys)[-1] == line

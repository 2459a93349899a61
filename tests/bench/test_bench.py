"""What `make bench` measures, and how it reports a figure beside its limit."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import nullcontext
from unittest import mock

import pytest

from tests.bench import counted_failover, figures, pacemaker_comparison
from tests.bench.counted_failover import Failover
from tests.bench.figures import Figure
from tests.lab.pair import Dot
from tests.lint.project import text


def test_benchmark_prints_results_above_their_limit_again_at_the_end(
        monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """After an hour, the earlier lines have scrolled away."""
    slow, quick = Figure("30 guests", 38, 22, "s"), Figure("1 guest", 4, 5, "s")
    monkeypatch.setattr(figures, "PARTS", {"slow": lambda: iter([slow]), "quick": lambda: iter([quick])})
    monkeypatch.setattr(figures, "RELEASE", ("slow", "quick"))
    monkeypatch.setattr("sys.argv", ["bench"])
    assert figures.main() == 1
    last = capsys.readouterr().err.splitlines()[-1]
    assert last.split() == ["30", "guests", "38.00", "s", "limit", "22"]
    monkeypatch.setattr("sys.argv", ["bench", "quick"])
    assert figures.main() == 0
    assert not capsys.readouterr().err


def test_benchmark_refuses_an_unknown_part_before_it_measures_anything(
        monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(figures, "PARTS", {"quick": lambda: iter([Figure("1 guest", 4, 5, "s")])})
    monkeypatch.setattr("sys.argv", ["bench", "quick", "virtual"])
    assert figures.main() == 2
    assert tuple(capsys.readouterr()) == ("", "virtual is no part of the benchmark: choose from quick\n")


def test_benchmark_times_a_failover_from_the_fault_but_counts_only_the_guests_pause_in_a_migration(
        monkeypatch: pytest.MonkeyPatch) -> None:
    """The guest keeps writing at home for nine seconds, pauses for half a second, and continues on node2."""
    began = 100.0
    dots = [Dot(began + tenth / 10, "node1", tenth) for tenth in range(1, 91)]
    dots += [Dot(began + 9.5, "node2", 91), Dot(began + 9.6, "node2", 92)]
    monkeypatch.setattr(pacemaker_comparison, "moved", lambda pair, strike: (dots, began))
    monkeypatch.setattr(pacemaker_comparison, "resident", lambda pair: 22.0)
    monkeypatch.setattr("tests.lab.pair.time", mock.Mock(monotonic=lambda: dots[-1].time))
    values = {name: value for name, value, _ in pacemaker_comparison.measured(lambda: nullcontext(mock.Mock()), "")}
    assert values["LAN lost"] == pytest.approx(9.5)
    assert values["pause in a planned move"] == pytest.approx(0.5)


@pytest.mark.parametrize(("ours", "theirs", "status"), [(4.2, 7.1, 0), (4.2, 3.9, 0), (6.5, 7.1, 1)])
def test_benchmark_prints_pacemakers_time_and_fails_only_if_our_failover_has_become_slower(
        monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str],
        ours: float, theirs: float, status: int) -> None:
    monkeypatch.setattr(pacemaker_comparison, "beside", lambda: [("hang", ours, theirs, "s")])
    monkeypatch.setattr(figures, "slow", lambda: 1.0)
    monkeypatch.setattr("sys.argv", ["bench", "others"])
    assert figures.main() == status
    assert capsys.readouterr().out.endswith(f"; Pacemaker {theirs:.2f} s\n")


@pytest.mark.parametrize(("part", "ours", "status"), [
    ("counted", 3.9, 0), ("counted", 4.2, 1), ("counted-ten", 15.6, 0), ("counted-ten", 16.2, 1)])
def test_counted_failover_fails_if_our_last_guest_is_later_than_published(
        monkeypatch: pytest.MonkeyPatch, part: str, ours: float, status: int) -> None:
    monkeypatch.setattr(counted_failover, "ours", lambda count, phase: Failover(3, ours, Counter()))
    monkeypatch.setattr(counted_failover, "theirs", lambda count: Failover(4, 10, Counter()))
    monkeypatch.setattr("sys.argv", ["bench", part])
    assert figures.main() == status


def test_benchmark_guards_the_failover_times_that_the_manual_publishes() -> None:
    def ours(head: str) -> list[float]:
        table = text("docs/performance.md").partition(head)[2].partition("\n\n")[0]
        return [float(seconds) for seconds in re.findall(r"(?m)^\|[^|]+\| ([\d.]+) s", table)]

    assert ours("| fault, on containers |") == [*figures.PUBLISHED.values()]
    assert ours("| power loss, on the kernel's DRBD |") == [*figures.COUNTED.values()]
    assert set(pacemaker_comparison.FAULTS) < set(figures.PUBLISHED)

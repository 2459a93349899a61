"""What `make bench` measures, and how it reports a figure beside its limit."""

from __future__ import annotations

import re
from contextlib import nullcontext
from unittest import mock

import pytest

from tests.bench import figures, pacemaker_comparison
from tests.bench.figures import Figure
from tests.lab.pair import Dot
from tests.lint.project import text


def test_benchmark_prints_results_above_their_limit_again_at_the_end(
        monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """After three hours, the earlier lines have scrolled away."""
    slow, quick = Figure("30 guests", 38, 22, "s"), Figure("1 guest", 4, 5, "s")
    monkeypatch.setattr(figures, "PARTS", {"slow": lambda: iter([slow]), "quick": lambda: iter([quick])})
    monkeypatch.setattr("sys.argv", ["bench"])
    assert figures.main() == 1
    last = capsys.readouterr().err.splitlines()[-1]
    assert last.split() == ["30", "guests", "38.00", "s", "limit", "22"]
    monkeypatch.setattr("sys.argv", ["bench", "quick"])
    assert figures.main() == 0
    assert not capsys.readouterr().err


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


@pytest.mark.parametrize(("part", "ours", "theirs", "status"), [
    ("others", 4.2, 7.1, 0), ("others", 4.2, 3.9, 0), ("others", 6.5, 7.1, 1),
    ("virtual-others", 44, 16, 0), ("virtual-others", 70, 40, 1)])
def test_benchmark_prints_pacemakers_time_and_fails_only_if_our_failover_has_become_slower(
        monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str],
        part: str, ours: float, theirs: float, status: int) -> None:
    monkeypatch.setattr(pacemaker_comparison, "beside", lambda on_virtual_machines: [("hang", ours, theirs, "s")])
    monkeypatch.setattr(figures, "slow", lambda: 1.0)
    monkeypatch.setattr("sys.argv", ["bench", part])
    assert figures.main() == status
    assert capsys.readouterr().out.endswith(f"; Pacemaker {theirs:.2f} s\n")


def test_benchmark_guards_the_failover_times_that_the_manual_publishes() -> None:
    table = text("docs/performance.md").partition("| fault, on containers |")[2].partition("\n\n")[0]
    assert [float(ours) for ours in re.findall(r"(?m)^\|[^|]+\| ([\d.]+) s", table)] == [*figures.PUBLISHED.values()]
    assert set(pacemaker_comparison.FAULTS) < set(figures.PUBLISHED)

"""Every block is compared within a month, or kc-status warns."""

import json
from itertools import pairwise

import pytest

from kisscluster.backup.api import forget_compared
from tests.cli.night import DAY, HOUR, Night
from tests.cli.node import FakeNode
from tests.cli.situations import call_and_node
from tests.unit.backup.nightly.month import GB, Month


@pytest.mark.hours
def test_first_and_last_block_of_a_huge_guest_are_reported_within_a_month_and_each_at_once(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    month = Month(node, monkeypatch, {"web1": 1500 * GB}, backup_hours=3)
    month.changed = [0, 1500 * GB - 8]
    month.run(31)
    assert len(month.alarms) == 2
    for (text, when), sector, count in zip(month.alarms.items(), month.changed, ("1 block ", "2 blocks "), strict=True):
        print(f"{count}reported on day {(when - month.begin) / DAY:.1f}")
        assert count in text and when < month.begin + 31 * DAY
        assert when - month.visits("web1", sector)[0] < 2 * HOUR


@pytest.mark.hours
@pytest.mark.parametrize(("backup_hours", "days"), [(3, 31), pytest.param(6, 35, marks=pytest.mark.rare)])
def test_every_block_of_2_tb_is_compared_about_once_a_month_between_two_daily_backups(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, backup_hours: int, days: int) -> None:
    sizes = {"web1": 1500 * GB, "web3": 400 * GB, "web4": 100 * GB}
    month = Month(node, monkeypatch, sizes, backup_hours=backup_hours)
    month.run(62)
    gaps = [later - earlier for name, size in sizes.items() for sector in (*range(0, size, GB), size - 1)
            for earlier, later in pairwise([month.begin, *month.visits(name, sector), month.now])]
    print(f"the longest gap is {max(gaps) / DAY:.1f} days")
    assert max(gaps) < days * DAY
    assert bool(month.alarms) == (days > 31) and all("for over a month" in text for text in month.alarms)
    assert month.visits("web4", 100 * GB - 1)[0] < month.visits("web1", 750 * GB)[0], "the guests take turns"


@pytest.fixture
def night(node: FakeNode) -> Night:
    return Night(node)


def warnings(night: Night) -> dict[str, str]:
    problems = json.loads(night.node.call("kc-status", "--json").stdout)["problems"]
    return {item["about"]: item["text"] for item in problems if item["topic"] == "uncompared"}


def test_running_guest_without_a_whole_comparison_for_a_month_is_a_warning(night: Night) -> None:
    for vm in ("web1", "web2", "web3", "web4"):
        night.record("compare.since", vm, 90 * DAY)
        night.record("compare.whole", vm, (30 if vm == "web3" else 32) * DAY)
    night.record("compare.failed", "web1", DAY, "not compared: ssh node2: refused")
    night.record("compare.place", "web1", DAY, "1797000000 0 800 3")
    night.record("compare", "web1", DAY, "the same")  # a repair of the first part
    found = warnings(night)
    assert list(found) == ["web1", "web2"] and "ssh node2: refused" in found["web1"]
    night.record("compare", "web2", DAY, "the same")
    assert list(warnings(night)) == ["web1", "web2"], "a repair is no comparison"
    (night.node.lib / "past/compare.whole/web2").unlink()  # a peer with 0.4 records only the result
    assert list(warnings(night)) == ["web1"]


def test_month_until_the_warning_begins_with_the_upgrade_or_the_creation_of_a_guest(night: Night) -> None:
    night.record("compare", "web1", 200 * DAY, "the same")
    assert not warnings(night)
    night.run()
    assert not warnings(night)
    for file in (night.node.lib / "past/compare.since").iterdir():
        night.record("compare.since", file.name, 32 * DAY, file.read_text().partition(" ")[2].strip())
    night.run()
    assert list(warnings(night)) == ["web1", "web2", "web3"]
    forget_compared(call_and_node(night.node)[1], "web3", [0])  # a new guest gets that name
    night.run()
    assert list(warnings(night)) == ["web1", "web2"]


def test_stopping_a_guest_restarts_the_month_only_once(night: Night) -> None:
    night.record("compare.since", "web1", 90 * DAY, "no")  # it has just been started
    first_start = night.record("compare.since", "web4", 20 * DAY)  # it is stopped again
    night.run()
    assert not warnings(night)
    assert int((night.node.lib / "past/compare.since/web4").read_text()) == first_start


def test_guest_whose_comparison_took_weeks_leaves_a_week_to_the_others(night: Night) -> None:
    for vm, days in (("web1", 6), ("web3", 8)):
        night.record("compare.whole", vm, days * DAY, "1700000000")
    night.run()
    assert [line for line in night.proven.read_text().splitlines() if "compare" in line] == ["compare web3"]

"""What an administrator reads at night, in the subject and the first ten lines of a notification."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.base.alarm_catalogue import REMEDIES
from kisscluster.base.config import Config, load
from kisscluster.base.finding import LATE, Finding
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools import problems
from kisscluster.cluster.for_tools.file_digests import CONFIG
from kisscluster.monitoring.notify.alarms import alarms_of
from kisscluster.monitoring.notify.due_messages import REMINDER, due
from kisscluster.monitoring.notify.hooks import Notification
from kisscluster.monitoring.notify.message import ALL_RUN, compose, messages
from kisscluster.monitoring.notify.wrap import WIDTH
from kisscluster.monitoring.status.differing_files import Difference, describe
from kisscluster.monitoring.status.readiness import node
from tests.cli.node import CONF
from tests.unit import facts as f

NODES = "node1", "node2"
VISIBLE_LINES = 10  # lines on a phone


@pytest.fixture
def config(tmp_path: Path) -> Config:
    (tmp_path / "kisscluster.conf").write_text(CONF.format(fence=""))
    return load(str(tmp_path / "kisscluster.conf"), mine="node1")._replace(file="/etc/kisscluster/kisscluster.conf")


def notification(config: Config, *found: Problem) -> Notification:
    """The notification that node1 sends about these problems while all guests run."""
    now = alarms_of([one.named(config.names) for one in found], f.node(), *NODES)
    [message] = messages(due(now, {}, dict.fromkeys(now, float(REMINDER)), 1_790_000_000), now)
    return compose(config, message._replace(guests=ALL_RUN, more=("Running on node1: web1; on node2: web2",)))


@pytest.mark.parametrize("here", [True, False])
@pytest.mark.parametrize("remedy", sorted(REMEDIES.keys() - {LATE}))
def test_notification_names_the_node_for_its_commands_in_its_first_ten_lines_and_has_no_long_line(
        config: Config, remedy: str, here: bool) -> None:
    found = Finding("this node lacks something", remedy, "/var/lib/kisscluster")
    [item] = node({"state": found}, config.file, *(NODES if here else NODES[::-1]), here)
    lines = notification(config, item).text.splitlines()
    assert f"Commands to type on {NODES[not here]}:" in lines[: VISIBLE_LINES - 1]
    assert max(map(len, lines)) <= WIDTH + 2


def test_notification_wraps_the_long_command_that_compares_the_nodes_files(config: Config) -> None:
    lines = notification(config, describe(config, CONFIG, [Difference(config.file, newer=True)])).text.splitlines()
    assert any("scp -p /etc/kisscluster/kisscluster.conf" in line for line in lines), lines
    assert any("diff <(cd /etc/kisscluster" in line for line in lines[:VISIBLE_LINES])
    assert max(map(len, lines)) <= WIDTH + 2


@pytest.mark.parametrize("item", [
    problem("peer:card"),
    *problems.vm_problems(f.node(f.SILENT), f.vm(f.CONSISTENT))[1:],
    *problems.vm_problems(f.node(f.ISOLATED), f.vm(f.FROZEN, running=True)),
    *problems.pair_problems(f.node(f.DEAD, fence=True, me_fence=True),
                            decide(f.node(f.DEAD, fence=True, me_fence=True))),
])
def test_notification_warns_before_it_shows_the_command_that_confirms_a_power_off(
        config: Config, item: Problem) -> None:
    text = notification(config, item).text
    assert text.index("only once node2 is off for sure") < text.index("    kc-fence --confirm")
    assert "only once the peer is off for sure" in item.shown()["text"]


@pytest.mark.parametrize(("item", "phrase"), [
    (Problem("storage", "pair", "the storage link is down"), "some may stay down"),
    (Problem("version", "pair", "the nodes differ"), "This can wait until morning."),
    (Problem("maintenance", "pair", "maintenance is on"), ""),
])
def test_notification_states_whether_the_problem_is_urgent(config: Config, item: Problem, phrase: str) -> None:
    text = notification(config, item).text
    assert phrase in text and ("morning" in text) is ("morning" in phrase)

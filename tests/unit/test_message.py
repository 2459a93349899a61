"""What a person reads at night, of the subject and the first ten lines alone."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.base.alarm_catalogue import REMEDIES
from kisscluster.base.config import Config, load
from kisscluster.base.finding import LATE, Finding
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.for_tools.file_digests import CONFIG
from kisscluster.monitoring.notify.alarms import alarms_of
from kisscluster.monitoring.notify.due_messages import REMINDER, due
from kisscluster.monitoring.notify.hooks import Notification
from kisscluster.monitoring.notify.message import ALL_RUN, compose, messages
from kisscluster.monitoring.notify.wrap import WIDTH
from kisscluster.monitoring.status import problems
from kisscluster.monitoring.status.differing_files import Difference, describe
from kisscluster.monitoring.status.readiness import describe_halted, describe_unready, node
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
    [message] = messages(due(now, {}, dict.fromkeys(now, float(REMINDER)), 1_790_000_000, True), now)
    return compose(config, message._replace(guests=ALL_RUN, more=("Running on node1: web1; on node2: web2",)))


@pytest.mark.parametrize("here", [True, False])
@pytest.mark.parametrize("remedy", sorted(REMEDIES.keys() - {LATE}))
def test_command_and_its_node_are_in_the_first_ten_lines(config: Config, remedy: str, here: bool) -> None:
    found = Finding("this node lacks something", remedy, "/var/lib/kisscluster")
    [item] = node({"state": found}, config.file, *(NODES if here else NODES[::-1]), here)
    lines = notification(config, item).text.splitlines()
    assert f"Commands to type on {NODES[not here]}:" in lines[: VISIBLE_LINES - 1]
    assert max(map(len, lines)) <= WIDTH + 2


def test_command_that_compares_differing_files_has_short_lines(config: Config) -> None:
    lines = notification(config, describe(config, CONFIG, [Difference(config.file, newer=True)])).text.splitlines()
    assert any("scp -p /etc/kisscluster/kisscluster.conf" in line for line in lines), lines
    assert any("diff <(cd /etc/kisscluster" in line for line in lines[:VISIBLE_LINES])
    assert max(map(len, lines)) <= WIDTH + 2


@pytest.mark.parametrize("item", [
    problem("peer:card"),
    *problems.vm_problems(f.node(f.SILENT), f.vm(f.CONSISTENT), "")[1:],
    *problems.vm_problems(f.node(f.ISOLATED), f.vm(f.FROZEN, running=True), ""),
    *problems.pair_problems(f.node(f.DEAD, fence=True, me_fence=True),
                            decide(f.node(f.DEAD, fence=True, me_fence=True))),
])
def test_warning_comes_before_the_command_that_confirms_a_power_off(config: Config, item: Problem) -> None:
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


@pytest.mark.parametrize(("remedy", "command"), [("file", ""), ("resource", ""), ("masked", "systemctl unmask /srv/a")])
def test_file_that_both_nodes_lack_gets_no_copy_command(remedy: str, command: str) -> None:
    found = Finding("it needs /srv/a", remedy, "/srv/a")
    [item] = describe_unready("web1", "web1.conf", NODES, found, found)
    assert item.command == command and ("on both nodes" in item.advice) is bool(command)


def test_remedy_for_a_bad_definition_edits_the_file_that_kc_configure_reads() -> None:
    found = Finding("its definition cannot be read", "edit")
    [item] = describe_unready("web1", "/etc/a/web1.yml", NODES, found, found)
    assert item.command == "editor /etc/a/web1.yml && kc-configure web1" and not item.advice


@pytest.mark.parametrize(("line", "peers", "there"), [
    ("StandAlone Primary/Unknown UpToDate/Outdated r", None, ""),
    (f.ALONE, "StandAlone Secondary/Unknown Outdated/DUnknown r", PEER),
    ("Connected Primary/Secondary UpToDate/Inconsistent r", f.EVEN, ""),
])
def test_disconnected_copies_are_reported_with_kc_adjust_on_the_right_node(
        line: str, peers: str | None, there: str) -> None:
    [item] = problems.vm_problems(f.node(), f.vm(line, f.copy(peers), running=True), "")
    assert (item.topic, item.command, item.there) == ("apart", "kc-adjust -v web1", there)


@pytest.mark.parametrize(("state", "command"), [
    ("paused", "kc-monitor web1 qmp cont"),
    ("internal-error", "kc-monitor web1 reset && kc-monitor web1 qmp cont"),
    ("prelaunch", "kc-monitor web1 qmp cont"),
])
def test_halted_guest_is_reported_with_the_command_that_resumes_it(state: str, command: str) -> None:
    """After the reset of a halted guest, QEMU reports `prelaunch` and waits."""
    assert describe_halted("web1", state, "").command == command

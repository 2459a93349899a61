"""What kc-log shows of a failover at the reference site. The real commands write the lines."""

import re

import pytest

from kisscluster.base.journal import NOTICE
from kisscluster.base.node_names import Names
from kisscluster.monitoring.log import events
from kisscluster.monitoring.log.summary import summary
from tests.scenario.language import NODES, parse_step
from tests.scenario.sim import faults
from tests.scenario.sim.commands import SimCall, here
from tests.scenario.sim.site import reference_site
from tests.scenario.sim.world import World


@pytest.fixture(autouse=True)
def lines_with_priority(monkeypatch):
    def log(call, line, level=0):
        here().note(f"<{level or NOTICE}>{call.program}: {line}")

    monkeypatch.setattr(SimCall, "log", log)
    monkeypatch.setattr(SimCall, "syslog", log)


def play(world, *steps):
    world.fast()
    world.begin()
    world.lines.clear()
    for step, seconds in steps:
        faults.do(world, parse_step(step))
        world.run(seconds)
    return world


def site(fences=None):
    loads, homes = reference_site()
    return World({"settle": "3"}, tuple(loads), fences=fences, loads=loads, homes=homes)


def journal(world, node):
    for time, line in [(time, line) for time, where, line in world.lines if where == node]:
        entry = {"__REALTIME_TIMESTAMP": str(round(time * 1e6)), "_UID": "0"}
        if match := re.fullmatch(r"<(\d)>((\S+): .*)", line):
            yield entry | {"PRIORITY": match[1], "MESSAGE": match[2], "SYSLOG_IDENTIFIER": match[3]}
        elif match := re.fullmatch(r"(\w+): its QEMU runs", line):
            yield entry | {"_PID": "1", "MESSAGE_ID": events.STARTED, "UNIT": f"kc-vm@{match[1]}.service"}


def shown(world):
    """The texts by guest; those of the nodes are under ""."""
    both = [event for pair in (NODES, NODES[::-1])
            for event in events.of_node(Names(*pair), journal(world, pair[0]), {})]
    texts = {}
    for event in summary(events.timeline(both, [], 0, world.now)):
        texts.setdefault(event.vm, []).append(re.sub(r"[\d.]+ s\b", "N s", event.text))
    return texts


@pytest.mark.parametrize(("fences", "cause"), [
    (None, ["all guests belong here: node1 is dead: no sign of life on any path, and the ping address answers"]),
    (dict.fromkeys(NODES, "works"), ["guests stay where they are: node1 seems dead: it is not proven off",
                                     "fenced node1: its fence command has switched it off",
                                     "all guests belong here: node1 is dead: it was proven off"]),
], ids=["votes", "fencing"])
def test_failover_of_twenty_guests_shows_its_cause_once_and_one_line_for_each_guest(fences, cause):
    world = play(site(fences), ("power off node1", 15))
    by_home = {"node1": "started without the other copy",
               "node2": "continues without the other copy; its writes were frozen for at least N s"}
    assert shown(world) == {"": cause} | {vm: [by_home[home]] for vm, home in world.homes.items()}
    assert "(answer" not in world.story()


def test_failed_fencing_and_the_guest_that_stays_frozen_are_shown():
    world = World({"settle": "3", "fence_timeout": "0"}, fences=dict.fromkeys(NODES, "broken"))
    texts = shown(play(world, ("power off node1", 15)))
    assert texts["web2"] == ["its writes are frozen: the other copy is unreachable"]
    assert texts[""][-1].startswith("the fence command ended with") and "fenced" not in str(texts)


def test_guests_for_which_the_survivor_has_no_memory_are_shown():
    homes = {f"vm{number}": NODES[number % 2] for number in range(10)}  # a simulated node holds eight
    texts = shown(play(World({"settle": "3"}, tuple(homes), homes=homes), ("power off node1", 8)))
    assert texts["vm4"] == ["started without the other copy"]
    assert all(texts[vm][-1].startswith("node2 has no memory for it") for vm in ("vm6", "vm8"))


def test_migration_for_a_standby_is_one_line():
    texts = shown(play(World({"settle": "3"}), ("type node1 kc-standby on", 10)))
    assert texts["web1"] == ["migrated live to node2 in N s"]
    assert "no guest belongs here: node1 is in standby" in texts[""]

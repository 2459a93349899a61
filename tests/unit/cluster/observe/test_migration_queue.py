"""The time and the peer's memory that are left for migrations."""

from math import inf

import pytest

from kisscluster.base import clock
from kisscluster.cluster.observe.migration_queue import migrants, time_budget, without_room
from tests.unit import facts as f
from tests.unit.files_node import FilesNode


def test_earliest_valid_deadline_limits_the_time_for_migrations(node1: FilesNode) -> None:
    now = clock.boottime()
    node1.facts({"deadline/leave": f"{now + 900}", "deadline/power": f"{now + 300}", "deadline/damaged": "soon"})
    assert time_budget(node1.local, f.node()).seconds == pytest.approx(300)


@pytest.mark.parametrize(("leaving", "seconds"), [(False, inf), (True, 300)])
def test_stale_migration_deadline_is_ignored_unless_the_node_is_shutting_down(
        node1: FilesNode, leaving: bool, seconds: float) -> None:
    node1.facts({"deadline/power": f"{clock.boottime() + 300}"})
    node1.make_old("deadline/power", 120)
    assert time_budget(node1.local, f.node(me={"leaving": leaving})).seconds == pytest.approx(seconds)


def test_running_migration_counts_only_with_its_remaining_time(node1: FilesNode) -> None:
    node1.facts({"local/progress/web1": "700 100 7 0 0"})
    running, waiting = migrants(node1.local, [node1.guest(name, 10 << 10) for name in ("web1", "web2")])
    assert running.seconds == 7 and waiting.seconds > 90


@pytest.mark.parametrize(("reported", "staying"), [("4096", {"b"}), ("8192", set()), ("", set())])
def test_guest_does_not_migrate_if_the_guests_before_it_use_up_the_peers_free_memory(
        node1: FilesNode, reported: str, staying: set[str]) -> None:
    node1.facts({"peer/local/memory": reported})
    vms = [node1.guest("a", 2048), node1.guest("b", 2048), node1.guest("c", 512)]
    facts = [f.vm(f.PRIMARY, running=True)._replace(name=vm.name) for vm in vms]
    assert without_room(node1.local, vms, facts, {"a", "b", "c"}) == staying
    facts[0] = facts[0]._replace(stopped=True)
    assert not without_room(node1.local, vms, facts, {"a", "b", "c"}), "a guest that is being stopped needs no room"

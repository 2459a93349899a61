"""kc-failover starts guests as fast as the node's processors and memory allow."""

import os

from tests.cli.drbd_states import BOTH_SECONDARY, PRIMARY
from tests.cli.node import FakeNode

SLOTS = 2 * len(os.sched_getaffinity(0))


def started_guests(node: FakeNode) -> list[str]:
    """Run kc-failover, and return the guests that it starts."""
    assert node.call("kc-failover").returncode == 0
    lines = [line for line in node.called() if line.startswith("systemctl --no-block start")]
    return [word[6:-8] for line in lines for word in line.split() if word.startswith("kc-vm@")]


def add_guests(node: FakeNode, count: int, settings: str = "") -> list[str]:
    """Replace web1 with `count` guests whose home is here. They start in the order of their names."""
    names = [f"vm{index:02d}" for index in range(count)]
    for index, name in enumerate(names):
        (node.etc / f"vm/{name}.conf").write_text(
            f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\norder = {index}\n{settings}")
        node.drbd(name, BOTH_SECONDARY)
        node.facts({f"peer/drbd/{name}": BOTH_SECONDARY})
    (node.etc / "vm/web1.conf").unlink()
    return names


def test_failover_starts_only_a_few_guests_at_once_and_in_their_configured_order(node: FakeNode) -> None:
    names = add_guests(node, SLOTS + 2)
    assert started_guests(node) == names[:SLOTS]
    assert (node.run / "turn").exists()
    assert "turn" in (node.run / f"pending/{names[-1]}").read_text()
    assert started_guests(node) == names[:SLOTS]  # queued again, and nothing else
    node.facts({f"local/running/{names[0]}": ""})
    node.drbd(names[0], PRIMARY)
    assert started_guests(node) == names[1:SLOTS + 1]
    node.facts({f"begun/{name}": "1" for name in names[1:SLOTS]})
    assert started_guests(node) == names[1:]  # a guest that does not start loses its turn
    assert not (node.run / "turn").exists()


def test_failover_starts_a_single_guest_without_queueing_it(node: FakeNode) -> None:
    assert started_guests(node) == ["web1"]
    assert not (node.run / "turn").exists() and not (node.run / "pending/web1").exists()


def test_failover_forgets_the_start_times_of_guests_that_are_no_longer_starting(node: FakeNode) -> None:
    node.facts({"begun/web1": "5", "begun/web2": "5", "begun/gone": "5"})
    assert started_guests(node) == ["web1"]
    assert sorted(path.name for path in (node.run / "begun").iterdir()) == ["web1"]
    node.facts({"local/off/web1": ""})
    assert started_guests(node) == []
    assert not list((node.run / "begun").iterdir())


def test_guest_is_not_started_if_the_node_has_no_memory_left(small_node: FakeNode) -> None:
    conf = small_node.etc / "kisscluster.conf"
    conf.write_text("reserve = 800\n" + conf.read_text())  # 224 MiB: room for one of 128 and none for a second
    names = add_guests(small_node, 2)
    small_node.facts({"local/running/web2": ""})
    (small_node.etc / "vm/web2.conf").unlink()
    (small_node.etc / f"vm/{names[1]}.conf").write_text(
        "node = node1\nmemory = 100\ncpus = 1\nbridge = br0\norder = 5\n")
    assert started_guests(small_node) == names[:1]
    done = small_node.call("kc-status")
    assert f"{names[1]}: not running: node1 has no memory for it: it needs 164 MiB, 96 of 224 are left" in done.stdout
    assert "224 are left; free memory on node1: " in done.stdout
    assert "pair: node1 cannot hold all guests: they need 292 MiB, it has 224 for them" in done.stdout
    small_node.called()
    (small_node.base / "meminfo").write_text("nonsense\n")  # unknown memory delays no guest
    assert started_guests(small_node) == names


def test_setting_pause_delays_the_start_of_the_next_group_of_guests(node: FakeNode) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text("pause = 3600\n" + conf.read_text())
    names = add_guests(node, 2)
    assert started_guests(node) == names[:1]
    node.facts({f"local/running/{names[0]}": ""})
    node.drbd(names[0], PRIMARY)
    assert started_guests(node) == []
    node.facts({f"begun/{names[0]}": "-3600"})
    assert started_guests(node) == names[1:]

"""kc-status on a pair in which one node could not hold all guests."""


import pytest

from tests.cli.drbd_states import DISCONNECTED, PRIMARY, PRIMARY_ALONE
from tests.cli.kc_status.memory_site import GIB, call, configure, memory_problems, set_up_site
from tests.cli.node import DEAD, FakeNode


def test_overcommitted_memory_is_a_warning_until_accept_overcommit_is_set(node: FakeNode) -> None:
    set_up_site(node, 64 * GIB, 64 * GIB, ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50))
    done = call(node, "kc-check")
    assert done.returncode == 1 and done.stdout.startswith("WARNING - node1 cannot hold all guests"), done.stdout
    first, second = memory_problems(node)
    assert "web2 would stay down" in first and second.startswith("node2 ") and "web1 would stay down" in second
    assert first.endswith("set accept_overcommit = yes in kisscluster.conf on both nodes")
    configure(node, "accept_overcommit = yes")
    assert (call(node, "kc-check").returncode, call(node, "kc-status").returncode) == (0, 0)
    accepted = "would stay down; accepted by accept_overcommit"
    assert [text.endswith(accepted) for text in memory_problems(node)] == [True, True]


def test_memory_of_restic_counts_and_grows_with_the_disks(node: FakeNode) -> None:
    """The guest leaves 700 MiB on node2. With an index for 2 TB, restic takes up to 745."""
    set_up_site(node, 64 * GIB, 16 * GIB, ("node1", 15072, 50))
    node.facts({"peer/local/memory": f"{16 * GIB} 1900000"})
    assert memory_problems(node) == []
    configure(node, "backup = restic:sftp:nas:pair")
    assert len(memory_problems(node)) == 1
    node.facts({"peer/local/memory": f"{16 * GIB} 100000"})
    assert memory_problems(node) == []


def test_status_names_the_node_with_too_little_memory_and_the_guest_that_would_stay_down(node: FakeNode) -> None:
    guests = ("node1", 16 * GIB, 90), ("node2", 16 * GIB, 99), ("node1", 16 * GIB, 10), ("node1", 2 * GIB, 95)
    set_up_site(node, 128 * GIB, 40 * GIB, *guests)
    (line,) = memory_problems(node)
    assert line.startswith("node2 cannot hold all guests") and "after a failover web1 would stay down" in line
    node.facts({"peer/local/memory": None, "memory": f"{40 * GIB} 0"})
    assert memory_problems(node) == [line], "also while the peer reboots"
    node.facts({"local/stopped/web1": "yes 1"})
    assert memory_problems(node) == []


@pytest.mark.parametrize("line", [None, "", "many", "-5 0", "0 0"])
def test_shortage_is_reported_while_the_peers_memory_is_unknown(node: FakeNode, line: str | None) -> None:
    set_up_site(node, 64 * GIB, None, ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50))
    node.facts({"peer/local/memory": line})
    (text,) = memory_problems(node)
    assert text.startswith("node1 ") and text.endswith("in kisscluster.conf on both nodes")


def test_page_table_overhead_causes_a_memory_warning_but_a_failover_still_starts_all_guests(node: FakeNode) -> None:
    """A node of 256 GiB shows 251.5. These guests leave it 2.5 GiB."""
    set_up_site(node, 257536, 512 * GIB, ("node1", 128 * GIB, 50), ("node2", 121 * GIB, 50))
    assert call(node, "kc-check").returncode == 1
    (line,) = memory_problems(node)
    assert "a failover starts them all" in line
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    node.drbd("web2", DISCONNECTED)
    node.facts({"even/web2": ""})
    call(node, "kc-failover")
    assert "start:web2" in (node.run / "plan").read_text()


def test_drbd_bitmap_counts_against_the_memory_for_guests(node: FakeNode) -> None:
    set_up_site(node, 16 * GIB, 16 * GIB, ("node1", 7700, 50), ("node2", 7700, 50))
    assert memory_problems(node) == []
    node.facts({"peer/local/memory": f"{16 * GIB} {20 << 20}"})
    (line,) = memory_problems(node)
    assert line.startswith(f"node2 cannot hold all guests: they need 15630 MiB, it has {16000 - 20 * 32} for them")


def test_kc_rehearse_publishes_the_nodes_memory_and_total_disk_size_for_the_peer(node: FakeNode) -> None:
    set_up_site(node, 16 * GIB, None)
    node.volumes("web1", {0: 3 << 20, 1: 1 << 20}, 900)
    node.facts({"plan": "start:web1"})  # it then tries no QEMU
    call(node, "kc-rehearse")
    assert (node.run / "local/memory").read_text() == "16384 4\n"


def test_status_warns_of_too_little_memory_while_all_guests_still_run(small_node: FakeNode) -> None:
    conf = small_node.etc / "kisscluster.conf"
    conf.write_text("reserve = 800\n" + conf.read_text())
    for vm, where in (("web1", ""), ("web2", "peer/")):
        small_node.facts({f"{where}local/running/{vm}": ""})
        small_node.drbd(vm, PRIMARY)
    done = small_node.call("kc-status")
    assert (done.returncode, "it has 224 for them" in done.stdout) == (1, True), done.stdout
    small_node.facts({"local/stopped/web2": "yes 1", "peer/local/running/web2": None})
    assert "cannot hold" not in small_node.call("kc-status").stdout

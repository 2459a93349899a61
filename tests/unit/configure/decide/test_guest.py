"""What a new guest gets from the two nodes, and the size of its disks."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kisscluster.configure.decide.facts import Node
from kisscluster.configure.decide.guest import at_creation, with_metadata
from kisscluster.hypervisor.machine_types import supported
from tests.unit.configure.planned import STORAGE, WEB, confs, empty_nodes, planned, request_for
from tests.unit.hypervisor.machine import LISTINGS

OLD, NEW = "Old, x86-64-v2, GenuineIntel 1", "New, x86-64-v4, GenuineIntel 2"


@pytest.mark.parametrize(
    ("qemus", "processors", "wanted"),
    [
        ((10, 10), (NEW, NEW), {"hardware": 12}),
        ((7, 10), (OLD, NEW), {"hardware": 11, "cpu": "x86-64-v2"}),
        ((11, 7), (NEW, "Older, plain, GenuineIntel 3"), {"hardware": 11}),
        ((10, 11), (NEW, "Epyc, x86-64-v4, AuthenticAMD 2"), {"hardware": 12}),
        ((7, 7), (NEW, ""), {"hardware": 11}),
    ],
)
def test_new_guest_gets_a_virtual_hardware_version_and_cpu_level_that_both_nodes_support(
    qemus: tuple[int, ...], processors: tuple[str, ...], wanted: object
) -> None:
    nodes = [
        Node(name, STORAGE, hardware=supported(LISTINGS[qemu]), processor=processor)
        for name, qemu, processor in zip(STORAGE, qemus, processors, strict=True)
    ]
    assert at_creation(nodes) == wanted


@pytest.mark.parametrize(("older", "wanted"), [
    ([1, 2, 4, 6], 6), ([*range(1, 8)], 7), ([1, 2, 4, 6, 8], 8), ([1, 2, 4, 6, 8, 9], 9), ([*range(1, 11)], 10)])
def test_new_guest_gets_the_newest_virtual_hardware_version_that_an_older_node_also_supports(
        older: list[int], wanted: int) -> None:
    nodes = empty_nodes(request_for({}))
    nodes[1].hardware = older
    assert at_creation(nodes) == {"hardware": wanted}


@pytest.mark.parametrize(("qemu", "wanted"), [(7, 11), (10, 11), (14, 12)])
def test_new_guest_suits_a_missing_peer_with_an_older_debian(qemu: int, wanted: int) -> None:
    node = Node("node1", STORAGE, hardware=supported(LISTINGS[qemu]), missing="node2")
    assert at_creation([node]) == {"hardware": wanted}


def test_new_guest_gets_the_newest_hardware_on_a_pair_with_an_older_default() -> None:
    nodes = empty_nodes(request_for({}))
    nodes[0].default_hardware = nodes[1].default_hardware = 8
    assert "hardware = 12\n" in confs(planned({"a": WEB}, None, nodes))["a"]


def test_new_guest_is_refused_if_the_nodes_share_no_machine_type() -> None:
    nodes = empty_nodes(request_for({}))
    nodes[0].hardware, nodes[1].hardware = supported(LISTINGS[14]), supported(LISTINGS[7])
    [error] = planned({"a": WEB}, None, nodes).errors
    assert error.endswith("key hardware, value 12: expected one that node2 has: 1, 2, 4, 6, 8, 9, 11")


def test_new_guest_may_choose_its_virtual_hardware_version_and_gets_no_cpu_level_if_it_is_emulated() -> None:
    nodes = empty_nodes(request_for({}))
    nodes[0].processor, nodes[1].processor = OLD, NEW
    texts = confs(planned({"a": WEB, "b": {**WEB, "hardware": 1}, "c": {**WEB, "accel": "tcg"}}, None, nodes))
    assert [text.split("bridge = br0\n")[1] for text in texts.values()] == [
        "hardware = 12\ncpu = x86-64-v2\n",
        "hardware = 1\ncpu = x86-64-v2\n",
        "accel = tcg\nhardware = 12\n",
    ]


@given(st.integers(1, 1 << 46))
def test_volume_holds_the_requested_size_beside_drbds_metadata(size: int) -> None:
    for extent in (1 << 20, 4 << 20, 1 << 30):
        sectors = -(-with_metadata(size) // extent) * extent // 512
        meta = (-(-sectors // (1 << 18)) * 8 + 72) * 512  # docs/dev/drbd.md, "Meta-data"
        assert sectors * 512 - meta >= size

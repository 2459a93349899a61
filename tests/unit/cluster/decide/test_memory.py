"""How memory is counted."""

from kisscluster.cluster.decide import memory

GIB = 1024


def test_memory_overhead_grows_with_a_guests_size_and_processors() -> None:
    assert memory.most(64 * GIB, 1) == 64 * GIB + 64 + 436
    assert memory.most(64 * GIB, 32) == memory.most(64 * GIB, 1) + 31


def test_guest_start_needs_its_memory_plus_64_mib_and_may_use_all_but_the_nodes_reserve() -> None:
    assert (memory.least(64 * GIB), memory.for_starts(256 * GIB, 256)) == (64 * GIB + 64, 256 * GIB - 256)


def test_memory_for_guests_is_the_total_minus_the_larger_of_reserve_and_node_overhead() -> None:
    assert memory.for_certain(256 * GIB, 256, 2 << 20) == 256 * GIB - 256 - 2 * GIB - 64
    assert memory.for_certain(256 * GIB, 8 * GIB, 2 << 20) == 248 * GIB, "a large reserve includes them"
    assert memory.for_certain(100, 0, 0) == 0


def test_computed_largest_guest_fits_into_the_spare_memory_and_one_mib_more_does_not() -> None:
    for spare in (*range(65, 1000), 200 * GIB):
        largest = memory.largest_guest(spare)
        assert memory.most(largest, 1) <= spare < memory.most(largest + 1, 1)
    assert memory.largest_guest(0) == 0

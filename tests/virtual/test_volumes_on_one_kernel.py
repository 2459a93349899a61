"""kc-resolve and kc-promote keep a guest's volumes together, on Debian 13's DRBD."""

from itertools import product

import pytest

from tests.lab import one_kernel

SPLIT = """
fresh; touch permit $VAR/ahead/r{{1,2}}; drbdadm disconnect --force r1 r2; drbdadm primary r1 r2; rm permit
write 1 {}; write 2 {}; drbdadm secondary r1 r2
"""
RESULT = "await 4 ds:UpToDate/; data 1; data 2\n"
WRITTEN = ("", "0", "1", "0 1")


def data(node: int, written: str) -> str:
    return "data " + " ".join(f"node{node}" if volume in written else "none" for volume in "01")


@pytest.mark.long
def test_all_volumes_get_the_chosen_copy_even_one_that_only_the_other_node_wrote():
    script = SPLIT.format("0 1", "0") + f"kc 2 kc-resolve --yes --keep node2; {RESULT}"
    assert one_kernel.run(script) == ["exit 0", "data node2 none", "data node2 none"]


@pytest.mark.hours
@pytest.mark.parametrize("met", [False, True], ids=["at once", "after DRBD has tried to connect"])
def test_chosen_copy_is_kept_whichever_volumes_each_node_wrote(met):
    script, expected = "", []
    for number, (first, second) in enumerate(product(WRITTEN, WRITTEN)):
        script += SPLIT.format(first, second)
        if met:
            script += "drbdadm connect r1 r2; until grep -q StandAlone /proc/drbd; do sleep 1; done; data 1; data 2\n"
            expected += [data(1, first), data(2, second)]
        script += f"kc {1 + (number + met) % 2} kc-resolve --yes --keep node2; {RESULT}"
        expected += ["exit 0", data(2, second), data(2, second)]
    assert one_kernel.run(script) == expected


@pytest.mark.hours
def test_manual_has_a_way_out_if_both_copies_were_discarded():
    script = SPLIT.format("0 1", "0") + f"""
        drbdadm detach r1 r2; for volume in r{{1,2}}/{{0,1}}; do drbdadm -- --force ::::0:0 set-gi $volume; done
        drbdadm adjust r1 r2; until grep -q StandAlone /proc/drbd; do sleep 1; done
        kc 2 kc-resolve --yes --keep node2
        drbdadm primary --force r2; kc 2 kc-resolve --yes --keep node2; {RESULT}"""
    assert one_kernel.run(script) == ["exit 107", "exit 0", "data node2 none", "data node2 none"]


@pytest.mark.long
def test_promotion_makes_all_volumes_primary_or_none():
    script = """
        # drbdadm was killed between the volumes
        fresh; drbdadm primary r1/0; kc 1 kc-promote; roles 1
        # After a boot, DRBD asks kc-fence-peer for each volume
        drbdadm secondary r1; drbdadm disconnect r2; drbdadm down r1; drbdadm up r1; touch $VAR/ahead/r1
        kc 1 kc-promote; roles 1
        # DRBD refuses the second volume
        drbdadm secondary r1/1; drbdadm outdate r1/1; kc 1 kc-promote; roles 1
        # An outdating was killed between the volumes
        kc 1 kc-promote; roles 1
    """
    promoted, refused = ["exit 0", "roles Primary Primary"], ["exit 107", "roles Secondary Secondary"]
    assert one_kernel.run(script) == 2 * promoted + 2 * refused


@pytest.mark.long
def test_guest_gets_no_partly_good_copy_and_such_a_copy_confirms_no_write():
    script = """
        # kc-adjust leaves a repaired disk detached under the guest, and kc-promote refuses the copy afterwards
        fresh; drbdadm primary r1; drbdadm pause-sync r2/0; drbdadm detach r1; write 1 0 1; touch $VAR/ahead/r2
        kc 1 kc-adjust; echo = $(drbdadm dstate r1)
        drbdadm secondary r1; kc 1 kc-adjust; await 2 UpToDate/UpToDate; kc 1 kc-promote
        # A tool may use it. The peer loses power under its write, and boots
        drbdadm primary r1; ip link set lo down
        (printf new | dd of=/dev/drbd10 bs=4k conv=sync oflag=direct status=none && echo = confirmed) &
        await 4 cs:WFConnection; drbdadm down r2; ip link set lo up; kc 1 kc-adjust
        drbdadm adjust r2; kc 1 kc-adjust; echo = $(drbdadm cstate r1); data 2
    """
    assert one_kernel.run(script) == ["exit 107", "Diskless/UpToDate Diskless/UpToDate", "exit 0", "exit 75",
                                      "exit 107", "exit 107", "StandAlone StandAlone", "data node1 node1"]


@pytest.mark.hours
def test_newest_copy_with_a_failed_volume_overwrites_no_part_of_the_older_one():
    script = """
        fresh; drbdadm primary r1; drbdadm disconnect r2; touch $VAR/ahead/r1; write 1 0 1; drbdadm down r1
        dd if=/dev/zero of=/dev/ram11 bs=1M count=1 oflag=direct; drbdadm connect r2
        for attempt in boot rescue; do kc 1 kc-adjust; await 4 cs:Connected; data 2; done
    """
    assert one_kernel.run(script) == 2 * ["exit 69", "data none none"]

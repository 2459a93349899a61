"""The state of a DRBD resource."""

import pytest

from kisscluster.cluster.decide.drbd_state import Drbd


@pytest.mark.parametrize("line", ["", None, "Connected", "Connected Primary/Secondary UpToDate/UpToDate",
                                  "Connected King/Secondary UpToDate/UpToDate r",
                                  "Connected Primary/Secondary UpToDate/UpToDate r extra"])
def test_malformed_drbd_state_line_is_rejected(line: str | None) -> None:
    assert Drbd.parse(line) is None


def test_drbd_resource_has_the_worst_state_of_its_volumes() -> None:
    lines = ["Connected Primary/Secondary UpToDate/UpToDate r", "SyncSource Primary/Secondary UpToDate/Inconsistent r"]
    assert str(Drbd.worst([Drbd.parse(line) for line in lines])) == lines[1]
    lines[1] = "WFConnection Primary/Unknown Consistent/DUnknown s"
    assert str(Drbd.worst([Drbd.parse(line) for line in lines])) == (
        "WFConnection Primary/Secondary Consistent/DUnknown s")


def test_half_failed_copy_keeps_its_volumes_and_differs_from_its_line() -> None:
    lines = [f"Connected Primary/Secondary {disk}/UpToDate r" for disk in ("Diskless", "UpToDate")]
    disk = Drbd.worst([Drbd.parse(line) for line in lines])
    assert disk != Drbd.parse(str(disk))
    assert disk._replace(frozen=True).partly_failed and disk.partly_good and not disk.uses_peers_copy


def test_demoted_disk_is_not_frozen_although_the_kernel_keeps_the_flag() -> None:
    assert not Drbd.parse("WFConnection Secondary/Unknown UpToDate/DUnknown s").frozen


@pytest.mark.parametrize(("line", "expected"), [
    ("WFConnection Primary/Unknown UpToDate/Inconsistent r", True),           # the kernel called no fence handler
    ("StandAlone Primary/Unknown UpToDate/DUnknown r", True),
    ("WFConnection Primary/Unknown UpToDate/DUnknown s", False),              # nothing is written
    ("WFConnection Secondary/Unknown UpToDate/DUnknown r", False),
    ("Connected Primary/Secondary UpToDate/UpToDate r", False),
    ("Connected Primary/Secondary UpToDate/Diskless r", True),
    ("Connected Secondary/Primary UpToDate/Diskless r", True),                # the peer's guest, over the network
    ("Connected Secondary/Primary UpToDate/Failed r", True),
    ("Connected Secondary/Secondary UpToDate/Diskless r", False),             # nobody writes
    ("Connected Primary/Secondary Diskless/UpToDate r", False),
    ("Connected Primary/Secondary Diskless/Diskless r", False),
    ("SyncSource Primary/Secondary UpToDate/Inconsistent r", False),          # the kernel knows that one
])
def test_disk_counts_as_the_only_current_copy_if_writes_do_not_reach_the_peer(line: str, expected: bool) -> None:
    drbd = Drbd.parse(line)
    assert drbd is not None and drbd.only_copy is expected

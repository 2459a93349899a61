"""Where and when the playbooks turn on checksums for resyncs."""

from unittest import mock

import pytest

from kisscluster.cluster.decide.checksums import switched
from kisscluster.cluster.decide.drbd_config import options
from tests.lab.drbd_common import installed, with_checksums
from tests.released.offer import modules

MODULE = modules()["drbd_checksums"]


@pytest.mark.parametrize(("rate", "flags", "rotational", "faster"), [
    ("125M", "avx2", "00", True), ("128000", "", "0", True), ("312M", "avx2", "0", False),
    ("312M", "avx2 sha_ni", "0", True), ("1250M", "sha_ni", "0", False), ("1G", "sha_ni", "0", False),
    ("125M", "sha_ni", "01", False), ("125M", "sha_ni", "", False), ("", "sha_ni", "0", False)])
def test_checksums_need_ssds_and_a_slow_link(rate: str, flags: str, rotational: str, faster: bool) -> None:
    with mock.patch.object(MODULE, "output", side_effect=["/dev/null", "\n".join(rotational)]):
        assert MODULE.is_faster(rate, f"flags : {flags}\n", MODULE.has_ssds(mock.Mock())) == faster


def test_new_ssd_counts_before_it_has_the_guests_volumes() -> None:
    def output(_, program, *words):
        rotational = "0" if "/dev/sdb" in words else ""
        return {"drbdadm": "/dev/absent/web1", "vgs": "/dev/sdb", "lsblk": rotational}[program]

    with mock.patch.object(MODULE, "output", output):
        assert MODULE.has_ssds(mock.Mock(params={"volume_group": "vg0"}))


@pytest.mark.parametrize(("more", "state", "reason"), [
    ("", "cs:Connected", ""), ("", "cs:VerifyS", ""), ("", "cs:WFConnection", ""), ("", "cs:PausedSyncT", "resync"),
    ("", "cs:Connected ro:Primary/Primary", "migration"), ("resource b { net { csums-alg md5; } }", "", "your own"),
    ("resource b { on far { address 3; } }", "", "third machine")])
def test_setting_stays_while_a_change_could_disturb_a_mirror(more: str, state: str, reason: str) -> None:
    text = with_checksums() + "resource a { on node1 { address 1; } on node2 { address 2; } }" + more
    found = MODULE.obstacle(options(text), options(installed()), state)
    assert reason in found and bool(found) == bool(reason)


def test_next_installation_writes_the_same_file() -> None:
    text = switched(installed(), True)
    assert installed(agreed={"csums-alg": "sha256"}, text=text) == text != installed()

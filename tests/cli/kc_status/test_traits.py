"""What kc-rehearse measures of a node, seen in kc-status' comparison of the two."""

import shutil
from pathlib import Path

import pytest

from kisscluster.cluster.heartbeat import ethernet
from tests.cli.machine_pair import DUMP, MachinePair
from tests.cli.node import LOG_IN, put

pytestmark = pytest.mark.long


@pytest.fixture
def pair(tmp_path: Path) -> MachinePair:
    return MachinePair(tmp_path)


@pytest.mark.parametrize("guests", [["web1", "web2"], ["web1"], ["web2"]])
def test_status_reports_disks_whose_sector_size_differs_between_the_nodes(pair: MachinePair, guests: list[str]) -> None:
    for vm in guests:
        pair.two.sectors(vm, 4096)
    [(text, _)] = pair.problems("sectors")
    assert text.startswith("the disks have sectors of 512 bytes on node1, and of 4096 on node2")
    assert f"copies of {', '.join(guests)} can differ" in text


def test_missing_volume_is_not_reported_as_a_different_sector_size(pair: MachinePair) -> None:
    for machine in (pair.one, pair.two):
        machine.sectors("web1", 4096)
    (pair.two.root / "dev/node2-vg/web1").unlink()
    assert pair.problems("sectors") == []


@pytest.mark.parametrize("zone", ["Europe/London", "Africa/Algiers"])
def test_status_reports_nodes_whose_time_zones_differ_in_summer_or_in_winter(pair: MachinePair, zone: str) -> None:
    pair.two.zone(zone)
    [(text, typed)] = pair.problems("unlike")
    assert text.startswith(f"the time zone is Europe/Berlin on node1, and {zone} on node2")
    assert typed == "timedatectl set-timezone ZONE" and "type on" not in text


def test_backup_server_is_not_probed_again_once_both_nodes_reach_it(pair: MachinePair) -> None:
    logins = pair.one.base / "logins"
    for machine in (pair.one, pair.two):
        machine.add("kisscluster.conf", "backup = backup@nas:/srv/backup")
    (pair.one.base / "bin/ssh").write_text(f"#!/bin/sh\n{LOG_IN}\necho >> {logins}\n")
    assert "node2 cannot reach" in pair.problems("unlike")[0][0]
    shutil.copy(pair.one.base / "bin/ssh", pair.two.base / "bin/ssh")
    pair.two.facts({"peer/local/store/all": "yes"})
    assert pair.problems("unlike") == []
    before = logins.read_text()
    assert pair.problems("unlike") == [] and logins.read_text() == before


def test_status_and_doctor_name_a_mac_address_that_both_nodes_have_instead_of_blaming_the_switch(
        pair: MachinePair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ethernet, "interfaces", lambda: {"192.0.2.11": "br0", "192.0.2.12": "br0"})
    pair.one.links((pair.one.run / "links").read_text().strip().replace("production=up", "production=down"))
    put(pair.one.root / "sys/class/net/br0/address", "02:11:22:33:44:55")
    for last, cause in (("66", "check the switch"), ("55", "both nodes have the MAC address 02:11:22:33:44:55")):
        put(pair.two.root / "sys/class/net/br0/address", f"02:11:22:33:44:{last}")
        [(text, _)] = pair.problems("production")
        assert cause in text
    assert "both nodes have the MAC address" in pair.one.call("kc-doctor").stdout


@pytest.mark.parametrize("theirs", ["sesame", "other", ""])
def test_status_reports_different_drbd_secrets_while_the_disks_are_still_connected(
        pair: MachinePair, theirs: str) -> None:
    for machine, secret in ((pair.one, "sesame"), (pair.two, theirs)):
        common = f"common {{ net {{ cram-hmac-alg sha256; shared-secret {secret}; }} }}" if secret else ""
        machine.answer("drbdadm", "dump", f"echo '{common}'; {DUMP}")
    assert ("different secrets for DRBD" in str(pair.problems("resources"))) == (theirs != "sesame")
    assert "sesame" not in str([path.read_bytes() for path in (pair.one.run / "local/auth").iterdir()])

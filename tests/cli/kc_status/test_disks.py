"""kc-status on disks that have failed, are new, or are not mirrored."""

import os
import re
from pathlib import Path

import pytest

from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy


def test_status_names_a_failed_disk_and_the_page_on_replacing_it(node: FakeNode) -> None:
    make_healthy(node)
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY.replace("UpToDate/UpToDate", "UpToDate/Diskless"))
        node.ahead(vm).write_text("")
    node.facts({"local/running/web2": "", "peer/local/running/web2": None})
    shown = node.call("kc-status").stdout
    assert shown.endswith(
        "! web1, web2: its disk on node2 has failed; replace it: see /usr/share/doc/kisscluster/replace.md"
        " [disk]\n")


def test_disk_without_metadata_is_reported_as_uninitialised_and_not_as_failed(node: FakeNode) -> None:
    node.drbd("web1", "Connected Secondary/Secondary Diskless/UpToDate r")
    node.answer("drbdadm", "get-gi", "exit 1")
    assert "web1: its disk was never initialised" in node.call("kc-rehearse", "web1").stderr
    shown = node.call("kc-status").stdout
    assert "! web1: could not start on node1: its disk was never initialised [disk]\n    drbdadm create-md " in shown
    assert "has failed" not in shown


@pytest.mark.parametrize("up", [False, True])
def test_status_offers_only_the_next_step_for_setting_up_a_new_disk(node: FakeNode, up: bool) -> None:
    """It does not matter whether DRBD is up. A missing volume cannot have metadata."""
    disk = node.base / "disks/web1"
    node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    if not up:
        (node.base / "proc").write_text("version: 8.4.11 (api:1/proto:86-101)\n")
    node.answer("drbdadm", "sh-ll-dev", f"echo {disk}")
    node.answer("drbdadm", "get-gi", "exit 20")

    def shown() -> str:
        node.call("kc-rehearse", "web1")
        (found,) = re.findall(r"^! web1: (?!not running)(.*\n(?:    .*\n)*)", node.call("kc-status").stdout, re.M)
        return str(found).removeprefix("could not start on node1: ")

    advice = "it is attached by itself once you unlock or connect it, but not during maintenance; "
    advice += "for a new disk, type vgcreate and then "
    advice += "kc-configure: see /usr/share/doc/kisscluster"
    assert shown() == f"its disk is missing: there is no {disk}; {advice}/replace.md [disk]\n    lsblk --fs; vgs\n"
    disk.parent.mkdir()
    assert "--size $(ssh node2 blockdev " in shown()
    definitions = node.etc / "definitions"
    (definitions / "vm").mkdir(parents=True)
    (definitions / "numbers.yml").write_text("web1: {}\n")
    assert shown().endswith(f"-ay` [disk]\n    cd {definitions} && git checkout $(git log -1 --diff-filter=AMT "
                           "--format=%h -- vm/web1.yml) -- vm/web1.yml && kc-configure\n")
    (definitions / "vm/web1.yml").write_text("memory: 64\n")
    assert shown() == ("its disk is missing: its volume does not exist, or is not active; "
                       "if lvs lists it, type `vgchange -ay` [disk]\n    kc-configure\n")
    disk.touch()
    node.answer("drbdadm", "get-gi", "exit 1")
    assert shown() == "its disk was never initialised [disk]\n    drbdadm create-md web1 && kc-adjust -v web1\n"


@pytest.mark.parametrize("disk", ["/dev/no-disk1", "/dev/disk/by-id/none", "/dev/mapper/vg0-web1"])
def test_status_offers_no_lvcreate_for_a_device_that_is_no_logical_volume(node: FakeNode, disk: str) -> None:
    node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    node.answer("drbdadm", "sh-ll-dev", f"echo {disk}")
    node.call("kc-rehearse", "web1")
    shown = node.call("kc-status").stdout
    assert f"there is no {disk}; " in shown and "lvcreate" not in shown


def test_degraded_software_raid_is_a_warning_on_both_nodes(node: FakeNode) -> None:
    make_healthy(node)
    node.call("kc-keygen")
    samples, mdstat = Path(__file__).parents[2] / "samples/mdstat", node.base / "root/proc/mdstat"
    put(mdstat, (samples / "failed").read_text())
    node.tick()
    done, command = node.call("kc-status"), "[raid]\n    cat /proc/mdstat; mdadm --detail /dev/md0\n"
    assert done.returncode == 1 and "a software RAID is degraded: md0; replace the" in done.stdout
    assert command in done.stdout and node.call("kc-check").stdout.startswith("WARNING - node1: a software RAID")
    published = (node.run / "local/wrong/raid").read_text().strip()
    put(mdstat, (samples / "replaced").read_text())
    node.tick()
    assert node.call("kc-status").returncode == 0
    node.facts({"peer/local/wrong/raid": published})
    done = node.call("kc-status")
    assert "! node2: a software RAID is degraded: md0" in done.stdout and f"type on node2 {command}" in done.stdout


def test_status_shows_since_when_a_disk_is_not_mirrored(node: FakeNode) -> None:
    """The tick records the time every minute while both copies are equal."""
    for _ in range(2):  # the first run only records the decision
        assert node.tick().returncode == 0
    mark = node.lib / "same/web1"
    assert mark.exists()
    os.utime(mark, (1_700_000_000, 1_700_000_000))
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    node.tick()
    assert mark.stat().st_mtime == 1_700_000_000
    line = next(line for line in node.call("kc-status").stdout.splitlines() if line.startswith("  web1"))
    assert "not mirrored (since 2023-11-1" in line


def test_status_offers_no_command_if_connected_copies_start_no_resync(node: FakeNode) -> None:
    """kc-adjust changes nothing there. A reconnect could end the alarm while the copies differ."""
    make_healthy(node)
    node.drbd("web1", PRIMARY.replace("UpToDate/UpToDate", "UpToDate/Inconsistent"))
    advice = "no resync starts; do not reconnect them: see `apart` in /usr/share/doc/kisscluster/trouble.md [apart]\n"
    assert node.call("kc-status").stdout.endswith(advice)

"""The progress of a resync. The files in samples/proc-drbd are /proc/drbd of Linux 6.12: one guest with two disks."""

from pathlib import Path

import pytest

from kisscluster.cluster.observe import resync
from kisscluster.cluster.observe.resync import Volume

SAMPLES = Path(__file__).parents[3] / "samples/proc-drbd"
SOURCE = (SAMPLES / "source").read_text()
MIB, GIB = 1 << 20, 1 << 30


def shown(text: str) -> tuple[str, str]:
    found = resync.summarise(resync.parse(text), {"web1": [50, 51], "idle": [52]})
    assert found.of("idle") == {}
    return resync.guest_text(found.guests["web1"]), resync.whole_text(found.whole, len(found.guests))


@pytest.mark.parametrize("sample", ["source", "target"])
def test_source_and_target_of_a_resync_show_the_same_progress(sample: str) -> None:
    assert resync.parse((SAMPLES / sample).read_text()) == {
        50: Volume("running", 17783460 << 10, 17404 * MIB, 2456 << 10),
        51: Volume("running", 2055424 << 10, 2097052 << 10, 2448 << 10),
    }


@pytest.mark.parametrize(("old", "new", "guest", "whole"), [
    ("", "", "resync at 0 %: 18.9 GiB left, about 67 min", "1 guest: 18.9 GiB left at 4.8 MiB/s, about 67 min"),
    ("speed: 2,456", "speed: 1,021,552", "resync at 0 %: 18.9 GiB left, about 19 s",
     "1 guest: 18.9 GiB left at 1000.0 MiB/s, about 19 s"),
    ("speed: 2,448", "speed: 0", "resync at 0 %: 18.9 GiB left", "1 guest: 18.9 GiB left at 2.4 MiB/s"),
    ("(2,448) K/sec", "(2,448) K/sec (stalled)", "resync stalled at 0 %: 18.9 GiB left",
     "1 guest: 18.9 GiB left at 4.8 MiB/s"),
    ("oos:17783460", "oos:0", "resync at 89 %: 2.0 GiB left, about 7 min",
     "1 guest: 2.0 GiB left at 4.8 MiB/s, about 7 min"),
    ("50: cs:SyncSource", "50: cs:Connected", "resync at 1 %: 2.0 GiB left, about 14 min",
     "1 guest: 2.0 GiB left at 2.4 MiB/s, about 14 min"),
])
def test_disks_of_a_guest_are_summed_up_as_one_resync(old: str, new: str, guest: str, whole: str) -> None:
    assert shown(SOURCE.replace(old, new)) == (guest, whole)


@pytest.mark.parametrize("sample", ["paused-source", "paused-target"])
def test_paused_or_starting_resync_has_no_time_estimate(sample: str) -> None:
    text = (SAMPLES / sample).read_text()
    assert shown(text) == ("resync paused: 18.9 GiB left", "1 guest: 18.9 GiB left")
    assert shown(text.replace("PausedSync", "WFBitMap"))[0] == "resync starting: 18.9 GiB left"


@pytest.mark.parametrize("state", ["VerifyS", "Connected", "WFConnection", "Unconfigured"])
def test_drbd_connection_states_without_a_resync_show_no_progress(state: str) -> None:
    assert resync.parse(SOURCE.replace("SyncSource", state)) == {}


def test_resync_estimate_assumes_that_a_large_disk_speeds_up_once_the_others_are_done() -> None:
    volumes = {minor: Volume("running", 10 * GIB, 20 * GIB, 10 * MIB) for minor in range(9)}
    volumes[9] = Volume("running", 1000 * GIB, 1000 * GIB, 10 * MIB)
    found = resync.summarise(volumes, {f"web{minor}": [minor] for minor in volumes})
    assert found.of("web0")["seconds_left"] == 1024 and found.of("web0")["percent"] == 50
    assert found.of("web9")["seconds_left"] == found.of_all()["seconds_left"] == round(1090 * 1024 / 100)


def test_paused_resync_has_no_time_estimate_nor_has_the_total_but_a_running_resync_keeps_its_own() -> None:
    volumes = {1: Volume("running", GIB, GIB, MIB), 2: Volume("paused", GIB, 0, 0)}
    found = resync.summarise(volumes, {"a": [1], "b": [2]})
    assert [one["seconds_left"] for one in (found.of("a"), found.of("b"), found.of_all())] == [1024, None, None]

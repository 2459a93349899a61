"""Software RAID. The files in samples/mdstat are /proc/mdstat of Linux 6.12, with arrays of RAM disks."""

from pathlib import Path

import pytest

from kisscluster.cluster.observe import software_raid

SAMPLES = Path(__file__).parents[3] / "samples/mdstat"
DEGRADED, REBUILT = "a software RAID is degraded: ", "a software RAID is degraded, and is being rebuilt: "
FAULTS = {
    "failed": f"{DEGRADED}md0 [raid md0]",
    "two-degraded": f"{DEGRADED}md0, md2 [raid md0]",
    "read-only-with-spare": f"{DEGRADED}md0 [raid md0]",
    "broken": f"{DEGRADED}md0 [raid md0]",
    "container-degraded": f"{DEGRADED}md126 [raid md126]",
    "rebuild": f"{REBUILT}md0, md2 [rebuild]",
    "inactive": "a software RAID has not started: md0 [assemble md0]",
}


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    (tmp_path / "proc").mkdir()
    return tmp_path


def found(root: Path, mdstat: str) -> str:
    (root / "proc/mdstat").write_text(mdstat)
    return str(software_raid.find_fault())


@pytest.mark.parametrize("name", sorted({*FAULTS, *(path.name for path in SAMPLES.iterdir())}))
def test_raid_faults_are_recognised_in_samples_of_proc_mdstat(root: Path, name: str) -> None:
    assert found(root, (SAMPLES / name).read_text()) == FAULTS.get(name, "")


def test_kernel_without_software_raid_reports_no_raid_fault(root: Path) -> None:
    assert not software_raid.find_fault()


def test_rebuild_of_one_raid_array_does_not_hide_another_degraded_one(root: Path) -> None:
    rebuild = (SAMPLES / "rebuild").read_text()
    (line,) = [line for line in rebuild.splitlines(keepends=True) if "recovery =  0.0%" in line]
    assert found(root, rebuild.replace(line, "")) == f"{DEGRADED}md2 [raid md2]"
    assert found(root, rebuild.replace(line, "      \tresync=DELAYED\n")) == FAULTS["rebuild"]


@pytest.mark.parametrize(("files", "is_read"), [
    ({"array_state": "clean", "degraded": "0"}, False),
    ({"array_state": "clean"}, False),
    ({"array_state": "inactive", "metadata_version": "external:imsm"}, False),
    ({"array_state": "read-auto", "degraded": "1", "metadata_version": "external:/md127/0"}, True),
    ({"array_state": "inactive", "metadata_version": "1.2"}, True),
    ({"array_state": "broken"}, True),
    ({}, True),
])
def test_mdstat_is_read_only_if_sysfs_does_not_show_all_raid_arrays_as_complete(
        root: Path, files: dict[str, str], is_read: bool) -> None:
    """The read would hang while a disk does, and kc-failover with it."""
    for array, values in {"md0": files, "md1": {"array_state": "active", "degraded": "0"}}.items():
        (root / f"sys/block/{array}/md").mkdir(parents=True)
        for name, value in values.items():
            (root / f"sys/block/{array}/md/{name}").write_text(f"{value}\n")
    assert bool(found(root, (SAMPLES / "failed").read_text())) == is_read

"""The judge of tests/cuts catches planted faults. `make cuts` runs it on the product as it is."""

import pytest

from tests.cuts.cutting import Cutter
from tests.cuts.plan import Trial
from tests.cuts.site import Finding, running_site

LIB = "/usr/share/kisscluster/lib/kisscluster"
IN_RESYNC = Trial("service", "secondary", "target")
FAULTS = {
    "qemu-without-flushes": (f"sed -i s/no-flush=off/no-flush=on/g {LIB}/hypervisor/hardware.py",
                             Trial("service", "both")),
    "drbd-without-flushes": ("sed -i 's/on-io-error/disk-flushes no; md-flushes no; &/' /etc/drbd.d/*.res",
                             Trial("service", "secondary")),
    "resync-continues": (f"sed -i 's/return drbd.invalidate.*/return DONE/' {LIB}/cluster/act/cut_resync.py",
                         IN_RESYNC),
}
TRIES = 5  # a cut may come just after a flush


@pytest.mark.parametrize("name", FAULTS)
def test_planted_fault_loses_a_flushed_block(name: str) -> None:
    plant, trial = FAULTS[name]
    with running_site(1, plant) as site, pytest.raises(Finding, match="flushed blocks") as finding:
        cutter = Cutter(site, 1)
        for _ in range(TRIES):
            cutter.play(trial)
    print(finding.value)


@pytest.mark.hours
def test_copy_that_loses_power_during_its_resync_gets_all_blocks() -> None:
    with running_site(1) as site:
        cutter = Cutter(site, 1)
        for _ in range(TRIES):
            cutter.play(IN_RESYNC)
        assert cutter.cuts["resync"]

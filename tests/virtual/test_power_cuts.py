"""The judge of tests/cuts catches planted faults. `make cuts` runs it on the product as it is."""

from collections.abc import Callable

import pytest

from tests.cuts import migration
from tests.cuts.cutting import Cutter
from tests.cuts.plan import Trial
from tests.cuts.site import Finding, Site, running_site
from tests.lab.virtual import SEVERAL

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


@pytest.mark.hours
def test_no_flushed_block_is_lost_if_both_nodes_lose_power_in_a_migration_or_a_stop() -> None:
    with running_site(2, volumes=SEVERAL) as site:
        migration.before_handover(site)
        migration.at_handover(site)
        migration.after_handover(site)
        migration.at_stop(site)


@pytest.mark.parametrize(("plant", "cut", "finding"), [
    (f"sed -i 's/:= arrival.give_way(call, name)/:= None/' {LIB}/cluster/act/cut_resync.py",
     migration.before_handover, "is the source"),
    (f"sed -i 's/vm.peer.unflushed or//' {LIB}/cluster/decide/migration/protocol.py",
     migration.at_handover, "differ"),
    (f"sed -i 's/ flush_mirror(call, vm.name)/ pass/' {LIB}/cluster/commands/kc_vm_stop.py",
     migration.at_stop, "lacks"),
], ids=["the receiver counts as a crashed primary", "the sender awaits no flush", "a stop awaits no flush"])
def test_planted_fault_of_a_migration_is_caught(plant: str, cut: Callable[[Site], None], finding: str) -> None:
    with running_site(2, plant, SEVERAL) as site, pytest.raises(Finding, match=finding) as caught:
        cut(site)
    print(caught.value)

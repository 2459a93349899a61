"""Boot a healthy virtual pair, on the quickest kind of node that works on this machine."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.lab import package, pair, setup, uml, virtual
from tests.lab.pair import NODES, VMS
from tests.lab.progress import report_progress
from tests.lab.virtual import SEVERAL, VirtualPair, clock_factor

# A node counts its peer's deaths, its guests' starts and its alarms. They must not add up over several tests.
# A series keeps its counter's last value. Without that, it would count all earlier gaps again.
FORGET = """cd /run/kisscluster; sed -i 's/ [0-9]* / 0 /' series/*; systemctl reset-failed
for flag in local/*fails; do
    if read -r _ counter _ < $flag; then echo no $((counter + 1)) | tee $flag /var/lib/kisscluster/words/${flag#*/}; fi
done"""
RECOVERY = 20  # seconds; a new pair takes three times as long


def kind(emulated: bool, deb: Path | None = None) -> type[VirtualPair]:
    """`emulated`: the test needs something that User-Mode Linux cannot show."""
    return VirtualPair if emulated or not uml.boots(deb or package.deb()) else uml.UmlPair


def new(deb: Path | None = None, emulated: bool = False, volumes: int = SEVERAL) -> VirtualPair:
    """Two nodes with empty disks. The clocks of emulated nodes follow this machine's speed."""
    chosen = kind(emulated, deb)
    slower = clock_factor() if chosen is VirtualPair else 1
    return chosen(deb or package.deb(), slower=slower, volumes=volumes)


def boot(deb: Path | None = None, emulated: bool = False, volumes: int = SEVERAL, **settings: object) -> VirtualPair:
    """Each guest writes at home. `settings`: further keys of kisscluster.conf."""
    nodes = new(deb, emulated, volumes)
    try:
        virtual.prepare(nodes)
        virtual.write_config(nodes, **{**setup.SLOW, **settings})
        virtual.mirror(nodes)
        virtual.start(nodes)
        nodes.both("sync")  # a power loss would take the new files
        pair.wait(lambda: virtual.settled(nodes), 120 * nodes.slower, "the pair has settled", 0.5)
    except BaseException as error:
        if isinstance(error, AssertionError | subprocess.TimeoutExpired):
            report_progress(virtual.story(nodes))
        nodes.close()
        raise
    return nodes


def recover(nodes: VirtualPair) -> bool:
    """Bring the guests of a used pair home. False if it needs more than that."""
    if not all(nodes.is_on(node) for node in NODES) or not pair.has_all_writes(nodes):  # a test may discard writes
        return False
    try:
        nodes.both(f"{FORGET}; sync")
        pair.wait(lambda: all(virtual.is_steady(nodes, node) for node in NODES), RECOVERY * nodes.slower, "steady", 0.5)
        for vm, facts in VMS.items():
            if not virtual.counts(nodes, vm, facts.home):
                # A migration takes longer here than a new pair
                nodes.run(pair.other(facts.home), f"kc-vm-stop {vm}", RECOVERY * nodes.slower)
                nodes.run(facts.home, f"kc-vm-start {vm}", RECOVERY * nodes.slower)
        pair.wait(lambda: virtual.settled(nodes), RECOVERY * nodes.slower, "the pair has settled", 0.5)
        nodes.both("kc-status")
    except (AssertionError, subprocess.SubprocessError) as error:
        report_progress(f"the used pair does not recover: {error}")
        return False
    return True

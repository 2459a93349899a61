"""Boot a healthy virtual pair, on the quickest kind of node that works on this machine."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.lab import package, pair, setup, uml, virtual
from tests.lab.progress import report_progress
from tests.lab.virtual import SEVERAL, VirtualPair, clock_factor


def kind(emulated: bool, deb: Path | None = None) -> type[VirtualPair]:
    """`emulated`: the test needs something that User-Mode Linux cannot show."""
    return VirtualPair if emulated or not uml.boots(deb or package.deb()) else uml.UmlPair


def boot(deb: Path | None = None, emulated: bool = False, volumes: int = SEVERAL, slowed: bool = True) -> VirtualPair:
    """Each guest writes at home. `slowed`: the clocks of emulated nodes follow this machine's speed."""
    chosen = kind(emulated, deb)
    slower = clock_factor() if slowed and chosen is VirtualPair else 1
    nodes = chosen(deb or package.deb(), slower=slower, volumes=volumes)
    try:
        virtual.prepare(nodes)
        virtual.write_config(nodes, **setup.SLOW)
        virtual.mirror(nodes)
        virtual.start(nodes)
        nodes.both("sync")  # a power loss would take the new files
        pair.wait(lambda: virtual.settled(nodes), 120 * slower, "the pair has settled", 0.5)
    except BaseException as error:
        if isinstance(error, AssertionError | subprocess.TimeoutExpired):
            report_progress(virtual.story(nodes))
        nodes.close()
        raise
    return nodes

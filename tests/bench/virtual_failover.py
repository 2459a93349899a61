"""Seconds from a power loss until the guest writes on the peer, on the real kernel and DRBD.

Arguments name the commits of releases, which are measured after this checkout.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator

from tests.lab import healthy_pair, package
from tests.lab.pair import NODES, VMS, other
from tests.lab.virtual import VirtualPair

BEFORE = 5.0
GIVE_UP = 60.0


def power_losses(release: str = "") -> Iterator[tuple[str, float]]:
    """Each node as the victim, and the seconds its guest was away."""
    deb = package.released(release) if release else None
    for victim in NODES:
        nodes = healthy_pair.boot(deb, emulated=True, volumes=1, slowed=False)
        try:
            yield victim, _power_loss(nodes, victim)
        finally:
            nodes.close()


def _power_loss(nodes: VirtualPair, victim: str) -> float:
    vm = next(name for name, facts in VMS.items() if facts.home == victim)
    time.sleep(BEFORE)  # a node that has just started has more to do than one that idles
    dots, start = nodes.dots(vm), time.monotonic()
    nodes.power_off(victim)
    nodes.wait(lambda: dots.after(start, other(victim)), GIVE_UP, f"{vm} counts on {other(victim)}")
    return dots.after(start, other(victim))[0].time - start


if __name__ == "__main__":
    for commit in ("", *sys.argv[1:]):
        for name, seconds in power_losses(commit):
            print(f"{commit or 'now'}: power loss of {name}: {seconds:.2f} s", flush=True)

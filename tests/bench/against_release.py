"""Compare a failover on containers with that of the last release, and measure an idle node. Needs a quiet machine."""

from __future__ import annotations

import statistics
import sys
import time
from contextlib import closing

from tests.bench.container_failover import failover_seconds
from tests.bench.idle_load import idle
from tests.lab import isolate, package
from tests.lab.container import ContainerPair

MAX_DELAY, MAX_IDLE = 0.2, 0.03  # seconds; share of a core


def reaction_seconds(pair: ContainerPair) -> float:
    """From the moment in which kc-heartbeat reports the death until the guest writes.

    The time before that varies by half a second with the heartbeat's phase, and would hide the difference.
    """
    failover_seconds(pair, "node1")
    reported = float(pair.run("node2", "stat -L -c %.3Y /run/kisscluster/links").stdout)
    moment = reported - time.time() + time.monotonic()
    return pair.dots("web1").after(moment, "node2")[0].time - moment


def main(runs: int = 5) -> int:
    isolate.enter()
    medians = []
    for name, deb in ((package.RELEASED[-1], package.released(package.RELEASED[-1])), ("now", package.deb())):
        with closing(ContainerPair(deb)) as pair:
            seconds = sorted(reaction_seconds(pair) for _ in range(runs))
        print(f"{name}: seconds from the detection to the first write:", *(f"{one:.2f}" for one in seconds))
        medians.append(statistics.median(seconds))
    delay, shares = medians[1] - medians[0], idle(2)
    with_ups = shares.pop("kc-power")  # its timer starts only with NUT
    print(f"failover: {delay:+.2f} s (limit {MAX_DELAY} s)")
    print(*(f"{program} {share:.2%}" for program, share in shares.items()), sep=", ")
    print(f"idle: {sum(shares.values()):.2%} of a core (limit {MAX_IDLE:.0%}); a UPS adds {with_ups:.2%}")
    return 0 if delay <= MAX_DELAY and sum(shares.values()) <= MAX_IDLE else 1


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))

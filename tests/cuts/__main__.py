"""`make cuts`: cut the power of the virtual pair again and again, and judge the guests' whole disks."""

from __future__ import annotations

import argparse
import random
import time

from tests.cuts.cutting import Cutter
from tests.cuts.plan import trials
from tests.cuts.site import running_site


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=60, help="at least so many (default: 60)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    with running_site(options.seed) as site:
        cutter, plan = Cutter(site, options.seed), trials(options.seed)
        while cutter.cuts.total() < options.cuts:
            trial, began = next(plan), time.monotonic()
            print(f"{cutter.cuts.total() + 1:3} {trial}", end="", flush=True)
            cutter.play(trial)
            print(f": passed in {time.monotonic() - began:.0f} s; so far {dict(cutter.cuts)}", flush=True)
        assert site.nodes.forgotten.total(), "no disk has forgotten anything, so the cuts prove nothing"
        print(f"No finding. Cuts: {dict(cutter.cuts)}. Forgotten blocks: {dict(site.nodes.forgotten)}.")


main()

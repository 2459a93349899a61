"""Play sequences on the kernel's DRBD and on the model. Print the shortest start of each that differs."""

from __future__ import annotations

import argparse
import os
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.lab.agreement.on_model import report
from tests.lab.agreement.recording import Trace, drawn, record
from tests.lab.agreement.steps import STEP
from tests.lab.virtual_image import SUITE

BATCH = 50  # sequences for each boot


def sequence(text: str) -> list[str]:
    steps = [" ".join(step.split()) for step in text.strip("; ").split(";")]
    for step in steps:
        if not STEP.fullmatch(step):
            raise argparse.ArgumentTypeError(f"{step!r}: expected a step of docs/dev/drbd-model.md, such as 'crash 1'")
    return steps


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tests.lab.agreement", description=__doc__)
    parser.add_argument("sequences", nargs="*", type=sequence,
                        help="such as 'cut; answer 0 4; mend'; shows the kernel's log too")
    parser.add_argument("--volumes", type=int, choices=(1, 2), default=1, help="of the given sequences")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first one (default: a new one)")
    parser.add_argument("--count", type=int, default=500, help="of drawn sequences (default: %(default)s)")
    parser.add_argument("--suite", default=SUITE, help="the Debian release whose kernel runs: trixie or bookworm")
    options = parser.parse_args()
    if options.count < 1:
        parser.error(f"--count {options.count}: expected at least 1")
    given = [Trace(seed, options.volumes, steps) for seed, steps in enumerate(options.sequences)]
    wanted = given or drawn(range(options.seed, options.seed + options.count))
    batches, different = [wanted[start:start + BATCH] for start in range(0, len(wanted), BATCH)], 0
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for traces in pool.map(partial(record, suite=options.suite), batches):
            for trace in traces:
                for step, seen, log in zip(trace.steps, trace.seen, trace.logs if given else [], strict=False):
                    print(f"{log}{step}: {' | '.join(seen)}")
                if trace.error:
                    print(f"seed {trace.seed}: the machine was reset after {len(trace.seen)} steps")
                if text := report(trace):
                    different += 1
                    print(text, flush=True)
    print(f"{different} of {len(wanted)} sequences differ, from seed {wanted[0].seed}")
    return int(different > 0)


if __name__ == "__main__":
    sys.exit(main())

"""Play random lives of a site, and print each finding as a story. The exit status is 1 if there is one."""

import argparse
import itertools
import random
import sys
import time

from tests.life.play import play, report, shortened, steps
from tests.life.stories import story


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.life", description=__doc__)
    parser.add_argument("--seconds", type=float, default=0, help="begin new lives for so long (default: play one)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="of the first life; it counts up")
    parser.add_argument("--story", help="play these steps, separated by semicolons")
    parser.add_argument("--verbose", action="store_true", help="print each command and its output")
    after = parser.add_mutually_exclusive_group()
    after.add_argument("--shorten", action="store_true", help="remove the needless steps of a finding; takes minutes")
    after.add_argument("--to-the-end", action="store_true", help="continue a life after a finding")
    options = parser.parse_args()
    end, status = time.monotonic() + options.seconds, 0
    for seed in itertools.count(options.seed):
        lines = [line.strip() for line in options.story.split(";")] if options.story else story(seed)
        user = play(lines, options.to_the_end)
        title = "the story" if options.story else f"seed {seed}"
        print(f"{title}: {len(steps(user.diary))} steps, {len(user.findings)} findings", flush=True)
        if user.findings and options.shorten:
            user = shortened(user)
        if options.verbose:
            print("\n".join(user.diary).replace(str(user.base), ""))
        for finding in user.findings:
            print(report(user, finding), end="\n\n", flush=True)
            status = 1
        if options.story or time.monotonic() >= end:
            break
    return status


sys.exit(main())

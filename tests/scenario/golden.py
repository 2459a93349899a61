"""Write the timelines into the scenario files, as the simulator has them now: `make golden`, then read the diff.

`--story NAME` prints all that happened in a scenario, with every reason, and writes nothing.
"""

from __future__ import annotations

import argparse
import sys
from functools import partial

from tests.scenario.language import FOLDER, TIMELINE, Scenario, load_all
from tests.scenario.sim.forks import apart
from tests.scenario.sim.play import Failed, Play, shared_pair
from tests.scenario.sim.world import World
from tests.scenario.timeline import timeline


def write(scenario: Scenario, world: World) -> bool:
    """The file's text but for its timeline stays as a person wrote it; False where the scenario fails."""
    path = FOLDER / f"{scenario.name}.scenario"
    try:
        lines = timeline(Play(scenario, world).run(), scenario.timeline)
    except Failed as failed:
        print(failed, flush=True)
        return False
    text = path.read_text().partition(f"\n{TIMELINE}\n")[0].rstrip()
    path.write_text(f"{text}\n\n{TIMELINE}\n{lines}\n")
    return True


def show(scenario: Scenario) -> bool:
    """The whole story; False where the scenario fails."""
    try:
        print(scenario.name, Play(scenario).run().story(), sep="\n")
    except Failed as failed:
        print(failed)
        return False
    return True


def main() -> int:
    """Handle all simulated scenarios, or those whose names begin with NAME."""
    command_line = argparse.ArgumentParser()
    command_line.add_argument("--story", action="store_true")
    command_line.add_argument("names", metavar="NAME", nargs="*", default=[""])
    options = command_line.parse_args()
    wanted = [scenario for scenario in load_all("simulator") if scenario.name.startswith(tuple(options.names))]
    done = [show(each) if options.story else apart(partial(write, each, shared_pair(each))) for each in wanted]
    print(f"{sum(done)} {'shown' if options.story else 'timelines written'}, {len(done) - sum(done)} scenarios fail")
    return 0 if done and all(done) else 1


if __name__ == "__main__":
    sys.exit(main())

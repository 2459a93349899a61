"""The parts of `make test` and `make test-long`, in the order in which they begin."""

from __future__ import annotations

import re

from tests.runner.part import ROOT, Lane, Part, name_of

SHORT, LONG = "not long and not hours", "long and not hours"
NICE = 5
# By folder, for the long tests without a pair. Those of the spare lane mostly compute
LANES = {"cli": Lane.SIDE, "unit": Lane.SIDE, "lint": Lane.SPARE, "scenario": Lane.SPARE}


def files(folder: str) -> list[str]:
    return sorted(str(file.relative_to(ROOT)) for file in (ROOT / "tests").glob(f"{folder}/**/test_*.py"))


def shares(name: str, tests: list[str], count: int) -> list[Part]:
    return [Part(f"{name}-{number + 1}", tests[number::count], SHORT, NICE) for number in range(count)]


def short() -> list[Part]:
    """The laboratories wait most of the time. The other parts queue for the processors, and the small ones come last.

    A part for each file would cost more than it saves, because every pytest needs a second to start.
    """
    simulator = "tests/scenario/test_simulator.py"
    faults = [f"tests/container/test_{name}_faults.py" for name in ("pair", "host")]
    return [Part("faults", faults, SHORT),
            Part("containers", [file for file in files("container") if file not in faults], SHORT),
            Part("laboratory", ["tests/lab", "tests/net"], SHORT),
            Part("lint", ["tests/lint", "tests/released"], SHORT, NICE),
            Part("simulator", [simulator], SHORT, NICE),
            Part("scenarios", [file for file in files("scenario") if file != simulator], SHORT, NICE),
            Part("life", ["tests/life"], SHORT, NICE),
            *shares("commands", files("cli"), 6),
            *shares("unit", files("unit"), 3),
            Part("tools", ["tests/bench", "tests/cuts", "tests/demo", "tests/plugins", "tests/runner"], SHORT, NICE)]


def long() -> list[Part]:
    """A part for each file, since each has a pair of its own; those that take longest begin first."""
    found: dict[str, int] = {}
    for file in files("*"):
        if minutes := re.findall(r"mark\.long\(minutes=(\d+)\)", (ROOT / file).read_text()):
            found[file] = sum(map(int, minutes))
    parts = [Part(name_of(file), [file], LONG) for file in sorted(found, key=lambda file: -found[file])]
    for part in parts:
        folder = part.tests[0].split("/")[1]
        part.lane = LANES.get(folder, Lane.MAIN)
        # two emulated machines need two processors, and adapt their clocks only to the load at their start
        part.alone = folder == "virtual"
    return parts

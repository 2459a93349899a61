"""The parts of `make test-long`, in the order in which they begin."""

from __future__ import annotations

from collections import defaultdict

from tests.runner.part import Lane, Part, collect, name_of

LONG = "long and not hours and not by_name"
PAIRS = ("container", "virtual")  # each file in these folders has a pair of its own
# These can give way to the virtual machines. Builds and commands start sessions that keep their priority.
COMPUTING = ("scenario", "unit")
LONGEST = ("_playbook", "cli", "lint", "stock")  # the ends of those parts' names


def long() -> list[Part]:
    return parts(list(collect(LONG)))


def parts(files: list[str]) -> list[Part]:
    """A part for each pair, and one for each other folder."""
    made, folders = [], defaultdict(list)
    for file in files:
        folder = file.split("/")[1]
        if folder in PAIRS:
            # two emulated machines need two processors, and adapt their clocks only to the load at their start
            made.append(Part(name_of(file), [file], LONG, alone=folder == "virtual"))
        else:
            folders[folder].append(file)
    for folder, tests in folders.items():
        # Behind cli in the side lane, the new Debian would end ten minutes after all else
        lane = Lane.SPARE if folder in COMPUTING else Lane.MAIN if folder == "stock" else Lane.SIDE
        made.append(Part(folder, tests, LONG, lane))
    return sorted(made, key=lambda part: (not part.alone, not part.name.endswith(LONGEST)))

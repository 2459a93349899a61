"""The parts of `make test-long`, in the order in which they begin."""

from __future__ import annotations

from collections import defaultdict

from tests.runner.part import Lane, Part, collect, name_of

LONG = "long and not hours and not rare"
PAIRS = ("container", "virtual")  # a file in these folders has a pair of its own, unless it shares one
SHARING = [f"tests/container/test_{name}.py"
           for name in ("admin_commands", "host_faults", "network_lock", "pair_faults")]
BACKUPS = ("tests/cli/kc_backup/", "tests/cli/kc_restore/")  # as one part, tests/cli would end long after all others
# These can give way to the virtual machines. Builds and commands start sessions that keep their priority.
COMPUTING = ("scenario", "unit")
LONGEST = ("_playbook", "container", "cli", "backups")  # the ends of those parts' names


def long() -> list[Part]:
    return parts(list(collect(LONG)))


def parts(files: list[str]) -> list[Part]:
    """A part for each pair, and one for each other folder."""
    made, folders = [], defaultdict(list)
    for file in files:
        folder = "cli-backups" if file.startswith(BACKUPS) else file.split("/")[1]
        if folder in PAIRS and file not in SHARING:
            # two emulated machines need two processors, and adapt their clocks only to the load at their start
            made.append(Part(name_of(file), [file], LONG, alone=folder == "virtual"))
        else:
            folders[folder].append(file)
    for folder, tests in folders.items():
        lane = Lane.SPARE if folder in COMPUTING else Lane.MAIN if folder in PAIRS else Lane.SIDE
        made.append(Part(folder, tests, LONG, lane))
    return sorted(made, key=lambda part: (not part.alone, not part.name.endswith(LONGEST)))

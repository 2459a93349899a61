"""The reference site: each node runs ten guests with 96 GiB in use. web1 and web2 are the databases."""

from __future__ import annotations

from dataclasses import replace

from tests.scenario.language import NODES
from tests.scenario.sim.transfer import Load

GIB = 1024
DATABASE = Load(48 * GIB, 48 * GIB, rate=300, hot=8 * GIB)
LARGE = Load(16 * GIB, 16 * GIB, rate=20, hot=GIB)
SMALL = Load(2 * GIB, 2 * GIB, rate=5, hot=200)
OTHERS = [LARGE, LARGE, *(Load(size * GIB, size * GIB, rate=5, hot=200) for size in (4, 2, 2, 2, 2, 2, 2))]
# A guest that is busy like the database, and migrates in about a minute
SMALL_DATABASE = Load(4 * GIB, 4 * GIB, rate=300, hot=GIB)
SIZES = {"database": DATABASE, "small-database": SMALL_DATABASE, "large": LARGE, "small": SMALL}


def reference_site() -> tuple[dict[str, Load], dict[str, str]]:
    """The guests' loads, and their home nodes."""
    loads, homes = dict[str, Load](), dict[str, str]()
    for number, node in enumerate(NODES, 1):
        own = {f"web{number}": DATABASE} | {f"vm{number}{index}": load for index, load in enumerate(OTHERS)}
        loads |= {name: replace(load) for name, load in own.items()}
        homes |= dict.fromkeys(own, node)
    return loads, homes

"""How long a scenario waits for virtual nodes. Its own limits hold where a command starts at once."""

from __future__ import annotations

# An emulated node needs a second or two for a command, and a failover starts ten. `make bench` measures the speed.
FACTOR, LAG = 2.0, 45.0
THAW_LAG = 6.0  # the end of a freeze needs only a command on each node


class Timing:
    """In seconds of this machine."""

    def __init__(self, slower: int) -> None:
        self.slower = slower  # one second of the nodes lasts so many of ours
        self.window = 3.0 * slower  # a guest runs if its last dot is not older
        self.calm = 5.0 * slower  # the longest pause of a guest that runs all the time
        self.poll = 0.5 * slower  # between two looks for what is awaited; each keeps a node from its work
        self.every = 2.0 * slower  # between two looks of a watcher
        self.patience = 15.0 * slower  # for one look at a node

    def bound(self, seconds: float, is_thaw: bool = False) -> float:
        """How long `within SECONDS` may take."""
        return (seconds * FACTOR + (THAW_LAG if is_thaw else LAG)) * self.slower

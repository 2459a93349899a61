"""For how long this node's guests have had no LAN, while the peer could have given them one."""

from typing import NamedTuple

from kisscluster.cluster.decide.facts import GONE, STEADY, NodeFacts


class LanClock(NamedTuple):
    """A stopwatch, in the state file `lanless`."""

    counted: float = 0.0  # seconds
    since: float = 0.0  # CLOCK_BOOTTIME at which it was last started; 0 while it stands

    def seconds(self, now: float) -> float:
        return self.counted + (now - self.since if self.since else 0.0)

    def after(self, node: NodeFacts, now: float) -> "LanClock":
        """Only a steady LAN resets it: one that works for moments serves nobody."""
        if node.me.lan == STEADY:
            return LanClock()
        peer_could_serve = node.alive and not node.stale and node.peer.lan == STEADY
        if node.me.lan == GONE and peer_could_serve:
            return LanClock(self.counted, self.since or now)
        return LanClock(self.seconds(now))

    def __str__(self) -> str:
        return f"{self.counted:.1f} {self.since:.1f}" if any(self) else ""

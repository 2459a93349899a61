"""Shows a peer that has lost its LAN that the switch still works ("Lost is not gone"). Callers pass in the time."""

from math import inf


class SwitchWitness:
    """Follows this node's pings, and the peer's report of a lost LAN."""

    def __init__(self, interval: float) -> None:
        self.max_gap = 1.5 * interval  # a longer time between two answered pings means that one was lost
        self.first, self.last = inf, -inf  # when the current series of answered pings began and ended
        self.asked = inf  # since when the peer has reported a lost LAN

    def answered(self, sent: float) -> None:
        if sent - self.last > self.max_gap:
            self.first = sent
        self.last = max(self.last, sent)

    def hear(self, now: float, peer_lost: bool) -> None:
        self.asked = min(self.asked, now) if peer_lost else inf

    def confirms(self, peer_deadtime: float) -> bool:
        """Was every ping answered from the start of the peer's outage until after its report?

        If one was lost, the switch may have restarted, and the peer's port may only be slower than ours.
        """
        return self.first <= self.asked - peer_deadtime and self.asked <= self.last

"""How a backup shares a slow disk with its guest."""

from typing import NamedTuple

MAX_WAIT_SHARE = 0.5  # a guest that waits for its disks for more than this share of the time is being slowed down
PAUSE_FACTOR = 6.0  # seconds of pause for each second of copying
MAX_REST = 2 * 3600.0  # seconds of pause for all disks of the pair together; more would not fit into a night


class Pace(NamedTuple):
    """`at`: time of the last sample; `waited`: the guest's total I/O wait by then; `until`: the end of a pause."""

    at: float
    waited: float
    until: float = 0.0
    rested: float = 0.0  # seconds of all pauses so far

    def after(self, now: float, waited: float, share: float = 1.0) -> "Pace":
        """Add a sample. `share`: the part of the pair's disks that this copy has read; it earns that part of MAX_REST.

        Every pause ends, so that a busy guest is backed up too.
        """
        passed = now - self.at
        if self.until:
            # end the pause at the nearest sample
            return Pace(now, waited, self.until if now + passed / 2 < self.until else 0.0, self.rested + passed)
        pause = min(PAUSE_FACTOR * passed, share * MAX_REST - self.rested)
        is_slowed = waited - self.waited > MAX_WAIT_SHARE * passed
        return Pace(now, waited, now + pause if is_slowed and pause > 0 else 0.0, self.rested)

"""A node that keeps failing gets no guests back by itself. Its peer counts the failures, and both nodes store them."""

import re
from typing import NamedTuple

from kisscluster.base.state_names import Flags
from kisscluster.cluster.decide.operator_flags import Flag

# By the node's place in kisscluster.conf; `yes` keeps the guests away
FLAGS = (Flags.FIRST_FAILS, Flags.SECOND_FAILS)
WEEK = 7 * 86400  # seconds


class Death(NamedTuple):
    """A node's last failure, as the text of its flag."""

    time: int = 0
    boot: str = ""  # its kc-heartbeat's ID, so that one failure counts once
    standby: int = -1  # the counter of the survivor's standby flag
    disks: str = ""  # those that hung

    @classmethod
    def of(cls, flag: Flag) -> "Death":
        match = re.fullmatch(r"(\d{1,11}) (\S+) (\d+) ?(.*)", flag.text)
        return cls(int(match[1]), match[2], int(match[3]), match[4]) if match else cls()

    def __str__(self) -> str:
        return " ".join(map(str, self)).rstrip()


def counted(flag: Flag, death: Death) -> Flag:
    """The flag after this failure. A reset mends no disk, so one hang is enough. A single death may be an accident."""
    last = Death.of(flag)
    if death.boot == last.boot:
        return flag
    again = bool(last.boot) and death.time - last.time < WEEK
    return Flag(flag.counter + 1, flag.yes or again or bool(death.disks), str(death))


def suspends_standby(standby: Flag, peer_fails: Flag, peer_cannot_serve: bool) -> bool:
    """A standby leaves the guests to a peer that works. One that is set after the peer's failure is meant as it is.

    `peer_cannot_serve`: its disk hangs, or it alone has no LAN.
    """
    is_older = peer_fails.yes and Death.of(peer_fails).standby == standby.counter
    return standby.yes and (peer_cannot_serve or is_older)

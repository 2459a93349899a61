"""Choose which guests start now: by their order, a few at a time, and only while there is memory."""

from typing import NamedTuple

from kisscluster.base.journal import MEMORY, TURN
from kisscluster.cluster.decide.memory import least
from kisscluster.cluster.decide.plan import Action, Verb

MAX_GUESTS = 500  # per pair
START_TIMEOUT = 20.0  # seconds after which other guests stop waiting for a start


class Capacity(NamedTuple):
    """What this node can offer its guests."""

    memory: int | None = None  # MiB for all guests together; None (unknown) sets no limit
    slots: int = 2  # starts at once
    pause: float = 0.0  # seconds from the start of one `order` to that of the next


class Guest(NamedTuple):
    """What the start order needs to know about a guest. `memory` is in MiB."""

    name: str
    order: int
    memory: int
    running: bool = False
    begun: float | None = None  # seconds since its start was queued here

    @property
    def need(self) -> int:
        return least(self.memory)

    @property
    def starts(self) -> bool:
        """Its job is queued and may still succeed."""
        return not self.running and self.begun is not None and self.begun < START_TIMEOUT


def in_turn(actions: list[Action], guests: list[Guest], room: Capacity) -> list[Action]:
    """Replace the starts that have to wait with WAIT actions. `guests`: all guests, sorted by order."""
    verbs = {action.vm: action.verb for action in actions if action.verb in (Verb.START, Verb.TAKE)}
    late = _waiting([guest for guest in guests if guest.name in verbs], guests, room, verbs)
    return [late.get(action.vm, action) if action.verb in (Verb.START, Verb.TAKE) else action for action in actions]


def _waiting(wanted: list[Guest], guests: list[Guest], room: Capacity, verbs: dict[str, Verb]) -> dict[str, Action]:
    """Map each guest that must wait to its action. A start that was already queued is always queued again.

    An incoming migration needs memory, but does not wait for other starts.
    """
    queued = [guest for guest in wanted if guest.begun is not None]
    used = sum(guest.need for guest in guests if guest.running or guest in queued)
    busy = sum(guest.starts for guest in wanted)
    out: dict[str, Action] = {}
    before = [guest for guest in guests if guest.running or guest.starts]
    for guest in wanted:
        if guest.begun is not None:
            continue
        if why := memory_refusal(guest.need, used, room.memory):
            out[guest.name] = Action(Verb.WAIT, guest.name, why, key=MEMORY)
            continue
        if verbs[guest.name] == Verb.START:
            if busy >= room.slots or any(_holds(other, guest, room) for other in before):
                out[guest.name] = Action(Verb.WAIT, guest.name, "it waits for its turn in the start order", key=TURN)
            else:
                busy += 1
        used += guest.need
        before.append(guest)
    return out


def memory_refusal(need: int, used: int, offered: int | None) -> str:
    if offered is None or used + need <= offered:
        return ""
    return f"this node has no memory for it: it needs {need} MiB, {max(0, offered - used)} of {offered} are left"


def _holds(other: Guest, guest: Guest, room: Capacity) -> bool:
    """True if `other` has a lower order and delays this guest. Without a pause, the slots keep the order."""
    if not room.pause or other.order >= guest.order:
        return False
    in_its_pause = other.begun is not None and other.begun < room.pause
    return not other.running or in_its_pause


def too_small(guests: list[Guest], room: Capacity) -> list[str]:
    """The reasons why this node cannot run all these guests at once."""
    need = sum(guest.need for guest in guests)
    out = []
    if room.memory is not None and need > room.memory:
        out.append(f"this node cannot hold all guests: they need {need} MiB, it has {room.memory} for them")
    if len(guests) > MAX_GUESTS:
        out.append(f"there are {len(guests)} guests: more than {MAX_GUESTS} are not supported")
    return out

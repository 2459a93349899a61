"""A network card is known by its place in `bridge`, which gives it its MAC address and its PCI slot."""

from collections.abc import Iterator, Sequence

from kisscluster.base.config import Vm
from kisscluster.base.definition_text import ABSENT, yaml_value
from kisscluster.configure.decide.definitions import Error
from kisscluster.configure.decide.guest import Guest, managed, parsed

KEYS = ("bridge", "mac", "slot")
ON_PURPOSE = "To move or exchange cards on purpose, change one in each run"


def errors(guest: Guest) -> Iterator[Error]:
    """A node that was off may have missed the first of two edits, so it is enough that one node has these cards."""
    new = parsed(guest.name, guest.conf, guest.home)
    known = [vm for node in guest.nodes for name in (guest.name, guest.old_name) if (vm := managed(name, node))]
    if any(all(_by_place(old, key) == _by_place(new, key) for key in KEYS) for old in known):
        return
    for old in known:
        if key := next((key for key in KEYS if _has_moved(old, new, key)), ""):
            yield guest.definition.wrong(key, f"a card would get another's MAC address or slot: {_advice(old, new)}")
            return


def _by_place(vm: Vm, key: str) -> dict[int, object]:
    return {place: value for place, value in enumerate(getattr(vm, key)) if place in vm.cards}


def _has_moved(old: Vm, new: Vm, key: str) -> bool:
    """Has a value left one place, and appeared in another? A change of one entry never does that."""
    before, after = _by_place(old, key).items(), _by_place(new, key).items()
    return bool({value for _, value in before - after} & {value for _, value in after - before})


def _advice(old: Vm, new: Vm) -> str:
    form = _in_their_places(old.bridge, list(new.cards.values()))
    if form == list(new.bridge) or (form == list(old.bridge) and ABSENT not in form):
        return f"expected bridge, mac and slot in their old order. {ON_PURPOSE}"
    why = "a removed card is absent, and a new one comes last"
    return f"{why}: expected bridge: {yaml_value(form)}, with any mac and slot in their old places. {ON_PURPOSE}"


def _in_their_places(old: Sequence[str], wanted: list[str]) -> list[str]:
    """The value of `bridge` that has the wanted cards, and moves none."""
    out, left = [], list(wanted)
    for bridge in old:
        out.append(bridge if bridge in left else ABSENT)
        if bridge in left:
            left.remove(bridge)
    return out + left

"""The choices between a guest's two copies that only an administrator can make, and what each one loses."""

from enum import StrEnum
from typing import NamedTuple

from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, Drbd
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.for_tools.problems import unmet_problem, vm_problems


class Dispute(StrEnum):
    SPLIT = "split"  # both copies were written to
    OLDER = "older"  # DRBD takes the copy that continued alone for the older one
    STALE = "stale"  # this copy may lack what the peer wrote


KINDS = {"split:both": Dispute.SPLIT, "split:disputed": Dispute.OLDER}  # by the key in the catalogue
KINDS |= dict.fromkeys(("down:old_copy", "down:cut_off", "down:newest_failed", "frozen:old_copy"), Dispute.STALE)
KINDS |= dict.fromkeys(("down:unsure", "frozen:unsure", "down:newest_missing"), Dispute.STALE)
KINDS |= dict.fromkeys(("down:unmet", "down:split"), Dispute.STALE)
NEED_PROOF = ("down:peer_may_run", "frozen:peer_may_run")  # a choice may follow once the peer is known to be off
INCOMPLETE = ("Inconsistent", *FAILED_DISK)
FORCED = ("Outdated", "Inconsistent")


class Side(NamedTuple):
    """One node's copy. `since` is when it was first written alone; `mib` is what the other copy lacks of it."""

    node: str
    since: str = ""
    mib: int | None = None
    running: bool = False
    reached: bool = True
    crossed: bool = False  # see is_crossed()

    def __str__(self) -> str:
        if not self.reached:
            return f"{self.node}: not reached by ssh: what it wrote is not known here"
        wrote = f"has {self.mib} MiB that the other copy lacks" if self.mib else "has nothing that the other copy lacks"
        if self.mib is None:
            wrote = "its disk is not up"
        since = f", since {self.since}" if self.since else ""
        runs = "; its guest runs" if self.running else ""
        return f"{self.node}: {wrote}{since}{runs}"


def question(node: NodeFacts, vm: VmFacts) -> Problem | None:
    """The line of kc-status that asks for a decision, if there is one. In a split brain, the guest's own line wins.

    A stopped guest has no such line, but an unmet copy also holds up its restore.
    """
    asked = (item for item in reversed(vm_problems(node, vm)) if item.key in KINDS)
    return next(asked, None) or (None if vm.primary or vm.peer_primary else unmet_problem(node, vm))


def is_crossed(vm: VmFacts) -> bool:
    """True if this copy has refused a resync of some volumes, while the others may have overwritten the peer's."""
    outdated = [volume.disk == "Outdated" for volume in vm.me.drbd.volumes] if vm.me.drbd else []
    return vm.me.ahead and not vm.peer.ahead and any(outdated) and not all(outdated)


def is_half_done(vm: VmFacts) -> bool:
    """True if one node may have discarded its copy."""
    pairs = ((vm.me, vm.peer), (vm.peer, vm.me))
    return vm.has_several_volumes and any(kept.ahead and lost.disk == "Inconsistent" for kept, lost in pairs)


def refusal(kind: Dispute, node: NodeFacts, vm: VmFacts, keep_mine: bool, peer_crossed: bool = False) -> str:
    """Why the chosen copy cannot be kept, if so."""
    if node.unsupported:
        return node.unsupported
    if kind == Dispute.STALE and keep_mine and vm.frozen and vm.me.disk in INCOMPLETE:
        return "DRBD cannot unfreeze an incomplete copy: bring the peer back, or reset this node and choose again"
    if kind == Dispute.STALE:
        return "" if keep_mine else "to keep the peer's copy, just bring the peer back"
    if not node.alive:
        return "both nodes must be on for that"
    kept, where = (vm.me, ME) if keep_mine else (vm.peer, PEER)
    if kept.disk in INCOMPLETE:
        return f"the copy on {where} is not whole: it has failed, was discarded, or is partly overwritten"
    if not vm.has_several_volumes:
        is_older = kind == Dispute.OLDER and keep_mine == vm.me.ahead
        return "DRBD knows the other copy as the newer one: only that can stay" if is_older else ""
    if not kept.disk:
        return f"{where} has not reported its copy: see kc-status"
    if not keep_mine and vm.me.ahead and not question(node, vm):
        return "there is no split brain, and this node has the newest copy"
    if peer_crossed if keep_mine else is_crossed(vm):
        return f"the copy on {where} is not whole: some of its volumes may already have the other node's data"
    return ""


def is_kept(drbd: Drbd | None, keep_mine: bool) -> bool:
    """True if all volumes are connected, and none of the chosen copy is being overwritten."""
    return drbd is not None and drbd.connected and (drbd.disk if keep_mine else drbd.peer_disk) == "UpToDate"


def must_force(vm: VmFacts) -> bool:
    """DRBD promotes such a copy only by force."""
    return vm.me.disk in FORCED


def describe_stale(asked: list[Problem], sides: dict[str, Side]) -> list[str]:
    """Repeat kc-status's text, with one command for the guests that share it. `sides` has this node's copies."""
    groups: dict[tuple[str, str], list[str]] = {}
    for item in asked:
        groups.setdefault((item.text, item.advice), []).append(item.about)
    out = []
    for (text, advice), names in groups.items():
        out.append(f"{', '.join(names)}: {text}")
        out += [f"  {name}: last seen in sync at {sides[name].since}" for name in names if sides[name].since]
        out += [f"  {way[0].upper()}{way[1:]}." for way in advice.splitlines()]
        out.append(f"    kc-resolve {' '.join(names)} --keep {sides[names[0]].node}")
    return out


def describe_copies(name: str, kind: Dispute, sides: tuple[Side, Side], refusals: list[str]) -> list[str]:
    """Describe both copies and the commands to choose from. This node comes first."""
    heads = {
        Dispute.SPLIT: "both copies were written to while the nodes did not reach each other",
        Dispute.OLDER: "DRBD and KISScluster disagree about which copy is newer",
    }
    out = [f"{name}: {heads[kind]}"]
    out += [f"  {side}" for side in sides]
    choices = list(zip(sides, refusals, strict=True))
    out += [f"  {side.node}'s copy cannot be kept: {why}" for side, why in choices if why]
    if all(refusals):
        return [*out, "  Neither copy can be kept now: see kc-resolve(8)."]
    out.append("  One copy stays; what was written only to the other one is lost. Choose:")
    out += [f"    kc-resolve {name} --keep {side.node}" for side, why in choices if not why]
    return [
        *out,
        "  To look into a copy first, on its node, while no guest runs there (/0 is its first volume):",
        f"    losetup --find --show --partscan --read-only $(drbdadm sh-ll-dev {name}/0)",
        "    mount -o ro,norecovery /dev/loop0p1 /mnt",
    ]

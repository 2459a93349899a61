"""The markers that protect the data: `ahead`, `takeover`, and the claim for a disk (docs/dev/data-safety.md)."""

from kisscluster.base.cli import Call
from kisscluster.base.config import Resource, Vm
from kisscluster.base.state import VarState
from kisscluster.base.state_names import Run, Var
from kisscluster.base.state_types import VarFile
from kisscluster.cluster.decide import promote, sync_marks
from kisscluster.cluster.decide.promote import Promotion
from kisscluster.cluster.decide.safety_rules import may_keep_ahead
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of


def set_durably(call: Call, state: VarState, marker: VarFile) -> bool:
    """Return True if the marker is new. The writer of an existing one may have been killed before its sync."""
    fresh = call.write(state, marker, "")
    if not fresh:
        state.make_durable(marker)
    return fresh


def set_ahead(call: Call, local: LocalNode, name: str) -> bool:
    """Record that this copy may hold writes that the peer's lacks. Return True if that is new.

    This permits no write: before a promotion, use `mark_ahead`.
    """
    return set_durably(call, local.state, Var.AHEAD / name)


def drop_ahead(call: Call, local: LocalNode, name: str) -> None:
    """Remove the marker `ahead`. The caller has made sure that this copy is mirrored, or is to be given up."""
    drop_takeover(call, local, name)
    call.remove(local.state, Var.AHEAD / name)


def set_takeover(call: Call, local: LocalNode, name: str) -> None:
    """Record that the silent peer may still have an instance of the guest, which DRBD would unfreeze."""
    set_durably(call, local.state, Var.TAKEOVER / name)


def drop_takeover(call: Call, local: LocalNode, name: str) -> None:
    call.remove(local.state, Var.TAKEOVER / name)


def clear_ahead(call: Call, local: LocalNode, name: str) -> None:
    """Remove the marker `ahead`, unless this disk is the only copy that is being written."""
    if sync_marks.may_clear_ahead(kernel.read().get(name)):
        drop_ahead(call, local, name)


def mark_ahead(call: Call, local: LocalNode, vm: Resource) -> bool:
    """Write `ahead`, then check again ("Mark first, check second"): a slow disk can take a minute for it."""
    fresh = set_ahead(call, local, vm.name)
    permitted = False
    try:
        node, facts = facts_of(local, vm)
        permitted = may_keep_ahead(node, facts, fresh)
    finally:
        if sync_marks.was_needless(fresh, is_refused=not permitted):
            clear_ahead(call, local, vm.name)
    return permitted


def claim(call: Call, local: LocalNode, vm: Resource) -> None:
    """Ask the peer to yield the disk. If both nodes ask, the guest's home node wins."""
    call.write(local.run, Run.CLAIM / vm.name, "home" if vm.node == local.config.me.name else "away")


def request_promotion(call: Call, local: LocalNode, vm: Vm) -> promote.Verdict:
    """Record why the disk cannot become primary here. Claim it if the peer only has to yield."""
    node, facts = facts_of(local, vm)
    found = promote.verdict(node, facts)
    if found.kind == Promotion.CLAIM:
        claim(call, local, vm)
    elif not facts.frozen:
        call.remove(local.run, Run.CLAIM / vm.name)
    if found.kind in (Promotion.CLAIM, Promotion.STALE_COPY, Promotion.WAIT):
        call.write(local.run, Run.PENDING / vm.name, found.reason)
    return found

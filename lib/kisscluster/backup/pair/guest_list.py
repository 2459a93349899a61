"""The list of a pair's guests, as it is saved. It comes back from an untrusted store, so each value is checked."""

import json
import re
from typing import NamedTuple

from kisscluster.backup.nightly import last_backup
from kisscluster.backup.policy import PERIOD, policy_of
from kisscluster.backup.store.label import Label
from kisscluster.backup.store.restic import without_password
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_uuid, is_vm_name
from kisscluster.cluster.decide.start_order import MAX_GUESTS
from kisscluster.cluster.observe.last_good_config import known_vms, without_drill_guest
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all
from kisscluster.hypervisor.hardware import uuid_of

MAX_TIMES = 24  # of day
TIMES = re.compile(rf"(([01][0-9]|2[0-3]):[0-5][0-9]( |\Z)){{0,{MAX_TIMES}}}")


class Member(NamedTuple):
    """`last`, `serial` and `pair` describe its last backup. The settings are those that applied to it."""

    name: str
    uuid: str
    runs: bool
    store: str
    backups: int
    backup_keep: list[str]
    last: str
    serial: int
    pair: str
    backup_at: str = ""  # with blanks between the times; release 0.5 did not save it

    @property
    def is_valid(self) -> bool:
        if list(map(type, self)) != [str, str, bool, str, int, list, str, int, str, str]:
            return False
        if not 0 <= self.serial < 10**15 or not TIMES.fullmatch(self.backup_at):
            return False
        has_periods = all(PERIOD.fullmatch(str(period)) for period in self.backup_keep)
        return is_vm_name(self.name) and is_uuid(self.uuid) and 1 <= self.backups <= 10000 and has_periods


def members(local: LocalNode) -> list[Member]:
    """The guests in their start order."""
    out = []
    for vm, _, facts in facts_of_all(local, without_drill_guest(local, known_vms(local)[0])):
        policy, last = policy_of(local.config, vm), last_backup.of(local, vm)
        runs = not (facts.stopped or facts.me.off or facts.peer.off)
        kept = without_password(policy.store), policy.keep, list(policy.periods)
        made = (last.name, last.serial, last.pair) if last else ("", 0, "")
        out.append(Member(vm.name, uuid_of(vm), runs, *kept, *made, " ".join(policy.at[:MAX_TIMES])))
    return out


def render(label: Label | str, guests: list[Member]) -> bytes:
    """YAML, with JSON on each line."""
    return "".join([f"# {label}\n", *(f"- {json.dumps(one._asdict())}\n" for one in guests)]).encode()


def parse(file: str, text: bytes) -> list[Member]:
    out: dict[str, Member] = {}
    for number, line in enumerate(text.splitlines()[1:], 2):
        try:
            found = json.loads(line.removeprefix(b"- "))
            one = Member(**{key: found[key] for key in Member._fields if key in found})  # a later release may add keys
        except (ValueError, TypeError, KeyError, RecursionError):
            one = None
        if not one or not one.is_valid or one.name in out or len(out) >= MAX_GUESTS:
            raise Failure(Exit.CONFIG, f"{file}: line {number}: expected one of at most {MAX_GUESTS} different guests")
        out[one.name] = one
    return list(out.values())

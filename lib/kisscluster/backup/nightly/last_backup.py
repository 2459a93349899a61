"""What the nodes remember of a guest's last backup. kc-status reads only this, and never asks the store."""

import os
import re
import zlib
from contextlib import suppress
from typing import NamedTuple

from kisscluster.backup.nightly import job_history
from kisscluster.backup.policy import policy_of
from kisscluster.base.config import Vm
from kisscluster.base.state import TEXT, as_value
from kisscluster.base.state_names import Past
from kisscluster.cluster.observe.state_files import LocalNode

NONE, LOST = "-", "lost"


class Last(NamedTuple):
    """A record of release 0.4 or older has only the first four fields."""

    when: int
    address: str  # in ASCII, and perhaps cut off
    name: str
    serial: int
    pair: str = ""
    guest: str = ""  # guest_mark()
    stop: str = NONE  # stopped_rules.stop_mark() if the guest was stopped; LOST if the store no longer has a backup
    earlier: tuple[tuple[str, int], ...] = ()  # as in its label; another store may not show that

    def records(self, vm: str, now: float) -> job_history.Records:
        details = " ".join([self.name, str(self.serial), self.pair or NONE, self.guest, self.stop])
        for pair, serial in reversed(self.earlier):
            if len(longer := f"{details} {pair}:{serial}") < TEXT:
                details = longer
        return {
            Past.BACKUP / vm: job_history.Record(self.when, self.address),
            # by_name() ignores details that are older than the backup, also if the clock was set back
            Past.BACKUP_DETAILS / vm: job_history.Record(max(int(now), self.when), details),
        }

    def is_in(self, store: str) -> bool:
        if "/" not in self.address:
            return True
        made = spelling(os.path.dirname(self.address))
        return spelling(store).startswith(made) if len(self.address) >= TEXT else spelling(store) == made


def spelling(store: str) -> str:
    """Neither a password nor further slashes make it another store."""
    return as_value(os.path.normpath(re.sub("/+", "/", re.sub(r"://.*@", "://", store))))


def guest_mark(vm: Vm) -> str:
    return identity_mark(vm.identity or vm.name)


def identity_mark(identity: str) -> str:
    return f"{zlib.crc32(identity.lower().encode()):08x}"


def by_name(local: LocalNode, name: str) -> Last | None:
    made, details = (job_history.read(local, kind, name) for kind in (Past.BACKUP, Past.BACKUP_DETAILS))
    if made and details and details.when >= made.when:  # 0.4 has written only the first record
        with suppress(ValueError):
            backup, serial, pair, guest, stop, *others = details.text.split()
            earlier = tuple((one, int(end)) for one, end in (word.split(":") for word in reversed(others)))
            return Last(made.when, made.text, backup, int(serial), "" if pair == NONE else pair, guest, stop, earlier)
    return Last(made.when, made.text, os.path.basename(made.text), made.when) if made else None


def of(local: LocalNode, vm: Vm) -> Last | None:
    """The record of an earlier guest with this name does not count."""
    last = by_name(local, vm.name)
    return last if last and last.guest in ("", guest_mark(vm)) else None


def in_store(local: LocalNode, vm: Vm) -> Last | None:
    """The last backup, if it is in the store that the guest has now."""
    last, store = of(local, vm), policy_of(local.config, vm).store
    return last if last and store and last.is_in(store) and last.stop != LOST else None

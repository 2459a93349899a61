"""Whose a backup is, which one is the newest, and which ones this pair may delete (docs/backup.md, "The rules")."""

from collections import defaultdict
from collections.abc import Iterable
from math import inf

from kisscluster.backup import older_stores
from kisscluster.backup.facts import DAY, Backup, Guest

SILENCE = 2 * DAY  # a pair that runs writes to its store every night


class Catalogue:
    """`pair`: the identifier of this pair."""

    def __init__(self, backups: Iterable[Backup], pair: str, now: float) -> None:
        self.pair, self.now = pair, now
        self.backups = sorted(backups, key=lambda backup: (backup.serial, not backup.protected, backup.name))
        self.by_uuid: dict[str, list[Backup]] = defaultdict(list)
        self.by_vm: dict[str, list[Backup]] = defaultdict(list)
        for backup in self.backups:
            self.by_uuid[backup.uuid].append(backup)
            self.by_vm[backup.vm].append(backup)
        self.active_pairs = {backup.pair for backup in self.backups if abs(now - backup.date) < SILENCE}

    def pairs_of(self, guest: Guest, pair: str = "") -> dict[str, float]:
        """The pairs that have had the guest, each with its last serial before the next pair restored the guest.

        `pair` has it now; the default is this pair.
        """
        last = guest.last
        pairs = dict[str, float]([*last.earlier, (last.pair, last.serial)] if last and last.pair else [])
        pairs[pair or self.pair] = inf
        for backup in reversed(self.by_uuid[guest.uuid]):
            if backup.serial <= pairs.get(backup.pair, -1):
                pairs |= {earlier: max(serial, pairs.get(earlier, 0)) for earlier, serial in backup.earlier}
        return pairs

    def history(self, guest: Guest, pair: str = "") -> list[Backup]:
        """The guest's backups, oldest first: those with its UUID that its pairs have made."""
        pairs, candidates = self.pairs_of(guest, pair), self._with_uuid_of(guest)
        own = [backup for backup in candidates if backup.serial <= pairs.get(backup.pair, -1)]
        own += older_stores.own_backups(guest, pairs.keys(), candidates, self.by_vm[guest.name])
        own.sort(key=lambda backup: (backup.serial, backup.is_recorded_by(guest.last), not backup.protected))
        return older_stores.in_true_order(own, guest.last, self.now)

    def _with_uuid_of(self, guest: Guest) -> list[Backup]:
        """Guests that have one UUID at the same time are told apart by their names."""
        backups = self.by_uuid[guest.uuid]
        others = guest.shares_uuid_with | {backup.vm for backup in backups if backup.shared_uuid}
        others |= older_stores.names_in_parallel_use(guest, backups)
        others -= {guest.name, *(backup.vm for backup in backups if backup.is_recorded_by(guest.last))}
        return [backup for backup in backups if backup.vm not in others]

    def deletable(self, guest: Guest, confirmed: bool = False) -> list[Backup]:
        """The part of its history that the retention governs: what this pair has made.

        An earlier pair may still run, so its backups count only if that is `confirmed`, and seems true.
        """
        history = [backup for backup in self.history(guest) if not backup.protected]
        in_doubt = self.running_pairs(guest) if confirmed else self.pairs_of(guest).keys() - {self.pair}
        return [backup for backup in history if backup.pair == self.pair or not in_doubt]

    def running_pairs(self, guest: Guest) -> set[str]:
        """The guest's earlier pairs that have written lately, or have backed it up since it was restored here."""
        continued = {backup.pair for backup in self.since_restore(guest)}
        return (continued | self.active_pairs) & (self.pairs_of(guest).keys() - {self.pair})

    def since_restore(self, guest: Guest, pair: str = "") -> list[Backup]:
        """What its earlier pairs have made since `pair` restored the guest, as happens after a test restore."""
        pairs = self.pairs_of(guest, pair)
        return [backup for backup in self._with_uuid_of(guest) if backup.serial > pairs.get(backup.pair, inf)]


def newest_of_each_pair(backups: Iterable[Backup]) -> list[Backup]:
    """Newest first. `backups` are in the catalogue's order."""
    newest = {backup.pair: backup for backup in backups if backup.pair}
    return sorted(newest.values(), key=lambda backup: -backup.serial)

"""Find the saved pair that kc-restore --all is to bring back, and read it."""

from collections.abc import Iterator
from contextlib import closing, suppress
from typing import NamedTuple

from kisscluster.backup.catalogue import newest_of_each_pair
from kisscluster.backup.facts import Backup
from kisscluster.backup.pair import files, guest_list
from kisscluster.backup.pair.save import UUID
from kisscluster.backup.store import checksums
from kisscluster.backup.store.contents import Contents, guests, store_of
from kisscluster.backup.store.find_backup import as_configured, commands, offering
from kisscluster.backup.store.names import OF_PAIR, moment
from kisscluster.backup.store.untrusted import BadFile
from kisscluster.backup.store.writer import PAIR_FILES
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config_text import as_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state_names import Var
from kisscluster.cluster.observe.state_files import LocalNode


class SavedPair(NamedTuple):
    backup: Backup
    guests: list[guest_list.Member]
    archive: bytes


def find_pair(local: LocalNode, typed: str) -> tuple[Contents, SavedPair]:
    """`typed`: nothing, a store, the name of a saved pair, or both with a slash between them."""
    place, _, name = typed.rstrip("/").rpartition("/")
    if not name.startswith(OF_PAIR):
        place, name = typed, ""
    if place and not (place.startswith("/") or ":" in place):
        raise Failure(Exit.USAGE, f"--all {typed}: expected a store such as /srv/backup, or the name of a saved pair")
    store = as_configured(local, place) if place else store_of(local, None, "name the store: kc-restore --all STORE")
    found = Contents(local, store).try_reading().try_reading(on_peer=True)
    saves = [backup for backup in found.catalogue.by_uuid[UUID] if backup.vm.startswith(OF_PAIR)]
    candidates = [backup for backup in saves if backup.name == name] if name else _candidates(found, saves)
    if not candidates:
        advice = "releases up to 0.4 save none: restore each guest by its name, which kc-restore lists"
        why = "; ".join(found.errors) or advice
        raise Failure(Exit.UNAVAILABLE, f"expected {name or 'a saved pair'} in {store}, found none: {why}")
    prefix = f"{place.rstrip('/')}/" if place else ""
    if len(candidates) > 1:
        why = f"{store} has several pairs: name the lost one"
        raise Failure(Exit.UNSAFE, why + commands(candidates, prefix, found.catalogue.pair))
    [saved] = candidates
    if not name and (later := [damaged for damaged in found.damaged_pairs if moment(damaged) > saved.date]):
        advice = f"to use the one before: kc-restore --all {prefix}{saved.name}"
        raise BadFile(f"{store.address(later[-1])} is damaged; {advice}")
    older = [backup for backup in saves[: saves.index(saved)] if backup.pair == saved.pair]
    with offering([f"--all {prefix}{backup.name}" for backup in older]):
        return found, _read(found, saved)


def _candidates(found: Contents, saves: list[Backup]) -> list[Backup]:
    """The last save of each pair. Only what this pair has done itself narrows that down."""
    newest = {backup.pair: backup for backup in newest_of_each_pair(saves)}
    unfinished = found.local.state.read(Var.RESTORE_BEGUN)
    begun = [backup for backup in saves if backup.name == unfinished]
    others = [pair for pair in newest if pair != found.catalogue.pair]
    if begun and begun[0].pair == found.catalogue.pair:  # its later saves lack the guests that are still to come
        return begun
    if begun and begun[0].pair == others[0]:  # unless a third pair has saved since
        return [newest[others[0]]]
    restored = dict(newest[found.catalogue.pair].earlier) if found.catalogue.pair in newest else {}
    if _has_only_guests_of(found, set(others) - restored.keys()):
        newest.pop(found.catalogue.pair, None)
    since = min((backup.serial for backup in saves if backup.pair == found.catalogue.pair), default=0)
    running = {backup.pair for backup in found.catalogue.backups if backup.serial > since}
    return [backup for pair, backup in newest.items() if pair in running or pair not in restored]


def _has_only_guests_of(found: Contents, pairs: set[str]) -> bool:
    """Whether all guests here were restored from those pairs. Then this pair is not the lost one."""
    current = guests(found.local).values()
    return bool(current) and all(pairs & found.catalogue.pairs_of(guest).keys() for guest in current)


def partly_restored(call: Call, found: Contents, saved: Backup, sources: set[str]) -> Iterator[SavedPair]:
    """Those of the pairs `sources` that were lost before the pair of `saved`, which may not know all their guests.

    One save has another serial in each store. So a higher serial is only a reason to compare the guests.
    """
    catalogue = found.catalogue
    saves = [backup for backup in catalogue.by_uuid[UUID] if backup.vm.startswith(OF_PAIR)]
    since = min(backup.serial for backup in saves if backup.pair == saved.pair)
    running = {backup.pair for backup in catalogue.backups if backup.serial > since}
    for backup in newest_of_each_pair(saves):
        if backup.pair in sources - running - {saved.pair} and backup.serial > dict(saved.earlier).get(backup.pair, -1):
            try:
                yield _read(found, backup)
            except Signalled:
                raise
            except (Failure, OSError) as failure:  # it must not prevent the restore of a later pair
                call.warn(f"guests of the earlier pair {backup.pair} may be missing: {error_text(failure)}")


def awaited_member(local: LocalNode, uuid: str) -> guest_list.Member | None:
    """For a guest that --all has failed to restore, and that now comes from an older backup."""
    with suppress(OSError, Failure), open(local.state.path(Var.RESTORE_AWAITED), "rb") as stream:
        return next((one for one in guest_list.parse(Var.RESTORE_AWAITED, stream.read()) if one.uuid == uuid), None)
    return None


def _read(found: Contents, backup: Backup) -> SavedPair:
    listed = f"{backup.vm}.yml"
    with closing(found.source(backup, "")) as source:
        read = source.files((listed, PAIR_FILES, checksums.FILE), 2 * files.MAX_SIZE)
    if not {listed, PAIR_FILES} <= read.keys():
        raise BadFile(f"{source}: incomplete: expected {listed} and {PAIR_FILES}")
    if not source.checks_itself:
        sums = {name: checksums.of_bytes(read[name]) for name in (listed, PAIR_FILES)}
        checksums.verify(str(source), as_text(read.get(checksums.FILE, b"")), sums, read)
    return SavedPair(backup, guest_list.parse(f"{source}/{listed}", read[listed]), read[PAIR_FILES])

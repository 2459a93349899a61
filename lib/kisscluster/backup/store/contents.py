"""Gather the facts for the catalogue: what a store holds, and who the pair and its guests are."""

from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from operator import itemgetter

from kisscluster.backup import older_stores
from kisscluster.backup.catalogue import Catalogue
from kisscluster.backup.facts import Backup, Guest
from kisscluster.backup.nightly import last_backup
from kisscluster.backup.pair_id import pair_id
from kisscluster.backup.policy import policy_of
from kisscluster.backup.store import names, peer_locks
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.label import Label
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.stores import open_store
from kisscluster.base import clock
from kisscluster.base.cli import error_text
from kisscluster.base.config import Vm
from kisscluster.base.definition_yaml import read_keys
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import run
from kisscluster.base.signals import Signalled
from kisscluster.base.state import is_vm_name
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import log_in
from kisscluster.hypervisor.hardware import uuid_of

CLOCK_TIMEOUT = 30.0


def has_ntp_time() -> bool:
    return run(["timedatectl", "show", "--value", "-pNTPSynchronized"], CLOCK_TIMEOUT).stdout.strip() == "yes"


def former_names(local: LocalNode, vm: Vm) -> set[str]:
    """A renamed guest's first and previous name."""
    found = (str(read_keys(f"{local.config.definitions}/vm/{vm.name}.yml").get("was") or ""), vm.identity)
    return set(filter(is_vm_name, found)) - {vm.name}


def guests(local: LocalNode) -> dict[str, Guest]:
    vms, holders = known_vms(local)[0], defaultdict[str, set[str]](set)
    passed_on = {name for vm in vms if vm.identity for name in former_names(local, vm)}
    for vm in vms:
        holders[uuid_of(vm)].add(vm.name)
    return {
        vm.name: Guest(
            vm.name,
            uuid_of(vm),
            last_backup.of(local, vm),
            has_first_name=vm.identity in ("", vm.name) and vm.name not in passed_on,
            shares_uuid_with=frozenset(holders[uuid_of(vm)] - {vm.name}),
        )
        for vm in vms
    }


def guest_of(local: LocalNode, vm: Vm) -> Guest:
    """A guest whose MAC address is in use twice is not among the known ones."""
    return guests(local).get(vm.name) or Guest(vm.name, uuid_of(vm), last_backup.of(local, vm), has_first_name=False)


def configured_stores(local: LocalNode) -> list[str]:
    texts = {local.config.backup, *(policy_of(local.config, vm).store for vm in known_vms(local)[0])}
    return sorted(texts - {"", "no"})


def opened(local: LocalNode, text: str) -> Store:
    return open_store(local.config, text, partial(peer_locks.may_expire, local))


def store_of(local: LocalNode, own: Vm | None, advice: str) -> Store:
    config = local.config
    text = policy_of(config, own).store if own else config.backup
    if text not in ("", "no"):
        return opened(local, text)
    if config.mistake:  # the line may be in a file that was rejected
        raise Failure(Exit.CONFIG, config.mistake)
    if own and own.backup == "no":
        raise Failure(Exit.USAGE, f"{own.name}'s configuration has `backup = no`: {advice}")
    raise Failure(Exit.USAGE, f"no line `backup` in {config.file}: {advice}")


def of_peer(local: LocalNode, where: Store) -> Store:
    address, login = log_in(local, clock.monotonic() + COMMAND_TIMEOUT)
    login.checked(local.config.peer.name)
    return where.on_peer(address) or where


def labelled(name: str, label: Label, protected: bool = False) -> Backup:
    vm, date = names.guest(label.name), names.moment(label.name)
    found = Backup(name, vm, date, label.serial, label.uuid, label.pair, label.by_hand, label.earlier)
    return found._replace(protected=protected, shared_uuid=label.shared_uuid, by_ntp=label.by_ntp)


class Contents:
    """The backups of one store. Each node may have a folder of its own; `places` tells which one has a backup."""

    def __init__(self, local: LocalNode, store: Store | None) -> None:
        self.local, self.store = local, store
        self.places: dict[str, Store] = {}
        self.errors: list[str] = []
        self.damaged_pairs: list[str] = []  # saved pairs that have lost their label
        self.catalogue = Catalogue((), pair_id(local), clock.wall())

    @property
    def may_be_on_peer(self) -> bool:
        return self.store is not None and not (self.store.is_shared or state_files.node_facts(self.local).missing)

    def read(self, on_peer: bool = False) -> "Contents":
        if self.store:
            place = of_peer(self.local, self.store) if on_peer else self.store
            self.add(place, list(self._new_backups(place)))
        return self

    def try_reading(self, on_peer: bool = False) -> "Contents":
        """Like read(), but a failure is added to `errors`."""
        try:
            if not on_peer or self.may_be_on_peer:
                self.read(on_peer)
        except Signalled:
            raise
        except (Failure, OSError) as failure:
            self.errors.append(error_text(failure))
        return self

    def add(self, place: Store, backups: list[Backup]) -> None:
        self.places |= {one.name: place for one in backups}
        self.catalogue = Catalogue([*self.catalogue.backups, *backups], self.catalogue.pair, clock.wall())

    def _new_backups(self, place: Store) -> Iterator[Backup]:
        entries, unlabelled = place.entries(), {}
        for name in sorted(entries.keys() - self.places.keys()):
            label, protected = entries[name]
            if label and names.is_backup(label.name):
                yield labelled(name, label, protected)
            elif name.startswith(names.OF_PAIR):
                self.damaged_pairs.append(name)
            else:
                unlabelled[name] = entries[name]
        yield from older_stores.read(place, unlabelled)

    def current(self, name: str) -> str:
        return self.store.current(name) if self.store and self.places else name

    def seen(self, guest: Guest) -> Guest:
        """The guest with its record as this store confirms it. A tag renames a backup."""
        if not guest.last:
            return guest
        last = guest.last._replace(name=self.current(guest.last.name))
        with_name = self.catalogue.by_vm[guest.name]
        return guest._replace(last=older_stores.corrected_record(guest, last, with_name, clock.wall()))

    def history(self, guest: Guest, pair: str = "") -> list[Backup]:
        return self.catalogue.history(self.seen(guest), pair)

    def has_last(self, guest: Guest) -> bool:
        """Whether the guest's recorded last backup is here, or a later one."""
        last = self.seen(guest).last
        return any(one.is_recorded_by(last) or one.serial > last.serial for one in self.history(guest) if last)

    def next_label(self, guest: Guest, name: str, by_hand: bool) -> Label:
        pairs = self.catalogue.pairs_of(guest)
        earlier = sorted(((pair, int(pairs[pair])) for pair in pairs if pair != self.catalogue.pair), key=itemgetter(1))
        # One order for the whole pair shows who had a name last, and what is newer than the saved pair
        ours = [one for one in self.catalogue.backups if one.pair == self.catalogue.pair]
        before = [one.serial for one in self.history(guest) + ours]
        before += [guest.last.serial] if guest.last else []
        serial = max(int(clock.wall()), max(before, default=0) + 1)
        label = Label(name, self.catalogue.pair, guest.uuid, serial, by_hand, tuple(earlier))
        return label._replace(shared_uuid=bool(guest.shares_uuid_with), by_ntp=has_ntp_time())

    def await_free_name(self, vm: str) -> None:
        """A name tells only the second."""
        for date in sorted(one.date for one in self.catalogue.by_vm[vm]):
            if date == int(now := clock.wall()):
                clock.sleep(date + 1 - now)

    def address(self, backup: Backup) -> str:
        return self.places[backup.name].address(backup.name)

    def source(self, backup: Backup, scratch: str) -> Source:
        found = self.places[backup.name].source(backup.name, scratch, backup.vm)
        found.in_store = True
        return found

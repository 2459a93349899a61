"""When each nightly job last succeeded or failed for a guest. Both nodes store these records.

The nodes exchange them by ssh. With 500 guests they would make the heartbeat too expensive for an idle node.
"""

import re
import zlib
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.config import vm_names
from kisscluster.base.state import as_value, is_vm_name
from kisscluster.base.state_names import Run, Var
from kisscluster.base.state_types import RecordKind, RecordName
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, peer_start
from kisscluster.cluster.peer_ssh import ask_peer

KIND = re.compile(r"[a-z][a-z.]{0,30}")
EXCHANGE = "kc-night --exchange"  # runs on the peer: reads our records and prints its own
EXCHANGE_TIMEOUT = 60.0
CLOCKS = 600  # seconds by which the nodes' clocks may differ


class Record(NamedTuple):
    when: int  # seconds since 1970
    text: str = ""

    @classmethod
    def parse(cls, line: str | None) -> "Record | None":
        when, _, text = (line or "").partition(" ")
        return cls(int(when), as_value(text)) if re.fullmatch(r"[0-9]{1,12}", when) else None

    def __str__(self) -> str:
        return f"{self.when} {as_value(self.text)}".rstrip()


Records = dict[RecordName, Record]


def is_plausible(when: float, now: float) -> bool:
    """A time in the future comes from a wrong clock."""
    return when <= now + CLOCKS


def newest(now: float, *records: Record | None) -> Record | None:
    """A record from a wrong clock loses against any other."""
    return max(filter(None, records), key=lambda one: (is_plausible(one.when, now), one), default=None)


def read(local: LocalNode, kind: RecordKind, vm: str) -> Record | None:
    """An unreadable record counts as missing."""
    with suppress(OSError):
        return Record.parse(local.state.read(Var.PAST.folder(kind) / vm))
    return None


def last_success(local: LocalNode, kind: RecordKind, name: str) -> int:
    """Seconds since 1970, or 0."""
    return moment(read(local, kind, name))


def moment(found: Record | None) -> int:
    """The time of a record. One from a wrong clock counts as 0."""
    return found.when if found and is_plausible(found.when, clock.wall()) else 0


def write(call: Call, local: LocalNode, kind: RecordKind, vm: str, text: str = "") -> None:
    """Record a job with the current time. An unreachable peer gets the record later."""
    write_all(call, local, {kind / vm: text})


def write_all(call: Call, local: LocalNode, texts: dict[RecordName, str]) -> None:
    """A write error is only logged."""
    for name, text in texts.items():
        write_here(call, local, name, text)
    if texts:
        sync(call, local)


def write_records(call: Call, local: LocalNode, records: Records) -> None:
    """Like write_all(), for records with a time of their own."""
    for name, record in records.items():
        _write(call, local, name, record)
    sync(call, local)


def write_here(call: Call, local: LocalNode, name: RecordName, text: str) -> None:
    """The peer gets this record with the next exchange."""
    _write(call, local, name, Record(int(clock.wall()), text))


def _write(call: Call, local: LocalNode, name: RecordName, record: Record) -> None:
    try:
        call.write(local.state, Var.PAST / name, str(record))
    except OSError as error:
        call.warn(f"could not record the result: {error_text(error)}")


def read_all(local: LocalNode) -> Records:
    guests, out = set(vm_names(local.config)), {}
    for kind in map(RecordKind, local.state.names(Var.PAST)):  # also those of a newer peer
        for vm in guests.intersection(local.state.names(Var.PAST.folder(kind))):
            if record := read(local, kind, vm):
                out[kind / vm] = record
    return out


def sync(call: Call, local: LocalNode) -> bool:
    """Exchange records if the peer may lack one. Return True if it has them all."""
    mine = read_all(local)
    # a node without records waits: the peer notices the reboot and sends its own
    if not mine or local.run.read(Run.EXCHANGED) == _digest(local, mine):
        return True
    if call.dry or not state_files.node_facts(local).alive:
        return False
    end = clock.monotonic() + min(EXCHANGE_TIMEOUT, call.timeout)
    answer = ask_peer(local, EXCHANGE, end, _lines(mine))
    if answer.status:
        return False
    _merge(call, local, mine, parse(local, answer.stdout))
    return True


def answer_sync(call: Call, local: LocalNode, text: str) -> str:
    mine = read_all(local)
    _merge(call, local, mine, parse(local, text))
    return _lines(mine)


def parse(local: LocalNode, text: str) -> Records:
    guests, out = set(vm_names(local.config)), {}
    for line in text.splitlines():
        name, _, rest = line.partition(" ")
        kind, _, vm = name.partition("/")
        is_known = KIND.fullmatch(kind) and is_vm_name(vm) and vm in guests
        if is_known and (record := Record.parse(rest)):
            out[RecordName(name)] = record
    return out


def _merge(call: Call, local: LocalNode, mine: Records, theirs: Records) -> None:
    now = clock.wall()
    for name, record in theirs.items():
        # read again: a record may have been written during the exchange
        if newest(now, record, Record.parse(local.state.read(Var.PAST / name))) == record:
            _write(call, local, name, record)
    both = {name: newest(now, mine.get(name), theirs.get(name)) for name in {*mine, *theirs}}
    call.write(local.run, Run.EXCHANGED, _digest(local, {name: one for name, one in both.items() if one}))


def _lines(records: Records) -> str:
    return "".join(f"{name} {record}\n" for name, record in sorted(records.items()))


def _digest(local: LocalNode, records: Records) -> str:
    """Include the peer's boot: after a reboot or a replacement it may have lost records."""
    return f"{zlib.crc32(_lines(records).encode()):08x} {peer_start(local)}"

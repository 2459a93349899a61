"""The heartbeat wire format: a magic number, an HMAC-SHA256 keyed with the secret, and a JSON payload.

A node sends its facts in slices that each fit into one Ethernet frame. A slice is self-contained: it has all facts
about the guest names from `first` up to, but excluding, `end`. Facts about the node itself use the name "".

A node skips the fields and facts that it does not know. Release 0.10 drops such a heartbeat, so add none while it is
supported.
"""

import hmac
import json
import re
import zlib
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from kisscluster.base.state import VM_NAME
from kisscluster.base.state_names import Run

MAGIC, OLD_MAGIC = b"KCH2", b"KCH1"
DIGEST = 32
FRAME = 1400  # bytes per heartbeat; leaves room for IP, UDP and a VLAN tag in an MTU of 1500
MAX_COMPRESSED = 800  # bytes of compressed facts; the rest suffices for the longest possible header
MAX_UNCOMPRESSED = 60000  # bytes of facts in a slice after decompression
END = "~"  # sorts after every name
MAX_FACTS = 2000
MAX_FACT_LENGTH = 300
TRUNCATED_LENGTH = 64  # length limit if one name's facts exceed a slice; no DRBD state is longer
_BOOT = re.compile(r"[0-9a-f]{32}")

_VM = VM_NAME.pattern.removesuffix(r"\Z")
_FACT = re.compile(rf"decision|(drbd|even|yields|claim|ahead)/{_VM}|local/[a-z]{{1,20}}(/{_VM})?")
_VALUE = re.compile(r"[ -~]*")

Facts = dict[str, str]


@dataclass(frozen=True)
class Payload:
    """One heartbeat on one path. A path is a network by UDP, or the same network by frames."""

    cluster: str
    node: str
    network: str
    boot: str  # random for each start of the daemon
    seq: int  # increases with every datagram of this run, across all paths
    heard: dict[str, int]  # the echo: last seq received from the peer on this path, by boot id
    facts: Facts
    first: str = ""
    end: str = END


def about(fact: str) -> str:
    """Return the guest that a fact is about, or "" for the node itself."""
    kind, _, rest = fact.partition("/")
    return rest.partition("/")[2] if kind == Run.LOCAL else rest


def slices(facts: Facts) -> list[tuple[str, str, Facts]]:
    """Split the facts into slices (first, end, facts) that each fit into a frame."""
    return _split(sorted({"", *map(about, facts)}), facts, END)


def _split(names: list[str], facts: Facts, end: str) -> list[tuple[str, str, Facts]]:
    first, middle = names[0], len(names) // 2
    inside = {fact: value for fact, value in facts.items() if first <= about(fact) < end}
    text = json.dumps(inside, separators=(",", ":"))
    if len(inside) <= MAX_FACTS and len(text) <= MAX_UNCOMPRESSED and len(_compress(text)) <= MAX_COMPRESSED:
        return [(first, end, inside)]
    if middle:
        return _split(names[:middle], facts, names[middle]) + _split(names[middle:], facts, end)
    return [(first, end, {fact: value[:TRUNCATED_LENGTH] for fact, value in inside.items()})]


@lru_cache(maxsize=64)
def _compress(text: str) -> bytes:
    """Cached, because the same facts are sent repeatedly on every path."""
    return zlib.compress(text.encode("ascii"), 1)


def seal(key: bytes, payload: Payload) -> bytes:
    """Encode and sign a datagram."""
    fields = dict(payload.__dict__)
    text = json.dumps(fields.pop("facts"), separators=(",", ":"))
    body = json.dumps(fields, separators=(",", ":")).encode("ascii") + b"\n" + _compress(text)
    return MAGIC + hmac.digest(key, MAGIC + body, "sha256") + body


def is_signed(key: bytes, datagram: bytes, magic: bytes) -> bool:
    mac, body = datagram[4 : 4 + DIGEST], datagram[4 + DIGEST :]
    return datagram.startswith(magic) and hmac.compare_digest(mac, hmac.digest(key, magic + body, "sha256"))


def unseal(key: bytes, datagram: bytes) -> Payload | None:
    """Return the payload if the datagram is authentic and well-formed. Nothing is parsed before the HMAC check."""
    if not is_signed(key, datagram, MAGIC):
        return None
    header, _, packed = datagram[4 + DIGEST :].partition(b"\n")
    try:
        fields = {**json.loads(header), "facts": _decompress(packed)}
        return _validate({name: fields[name] for name in Payload.__annotations__})
    except (KeyError, ValueError, TypeError, RecursionError, zlib.error):
        return None


@lru_cache(maxsize=64)
def _decompress(packed: bytes) -> Facts:
    """Cached, because slices repeat. Callers must not modify the result."""
    facts = json.loads(zlib.decompressobj().decompress(packed, MAX_UNCOMPRESSED))
    if not isinstance(facts, dict) or len(facts) > MAX_FACTS:
        raise ValueError
    known = {name: value for name, value in facts.items() if _FACT.fullmatch(name)}
    if not all(map(is_fact, known, known.values())):  # skipping it would pass a marker such as `ahead` off as absent
        raise ValueError
    return known


def _validate(fields: dict[str, Any]) -> Payload | None:
    """Check every name, type, length and count: even an authentic peer may run other software."""
    strings = [fields[name] for name in ("cluster", "node", "network", "boot", "first", "end")]
    if not all(isinstance(text, str) and len(text) <= 64 for text in strings) or not _BOOT.fullmatch(fields["boot"]):
        return None
    heard = fields["heard"]
    if not isinstance(heard, dict) or len(heard) > 8:
        return None
    if not all(map(_is_count, [fields["seq"], *heard.values()])):
        return None
    return Payload(**fields)


def _is_count(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and 0 <= value < 1 << 63


def is_fact(name: Any, value: Any) -> bool:
    """Is this a valid fact to send to the peer, or to store when the peer sends it?"""
    text = isinstance(name, str) and isinstance(value, str) and len(value) <= MAX_FACT_LENGTH
    return text and bool(_FACT.fullmatch(name) and _VALUE.fullmatch(value))

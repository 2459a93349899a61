"""Recognises the DRBD files that the collection wrote and may rewrite. Hand-written files are left unchanged."""

from __future__ import annotations

import os
import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Collection, Iterator, Sequence
from typing import Any

# the text between a resource's name and its volumes in each earlier template
FORMER = ("""
  protocol C;
  disk { fencing resource-and-stonith; on-io-error detach; }
  options { on-no-data-accessible suspend-io; }
  net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
        after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
  handlers {
    fence-peer "/usr/bin/kc-fence-peer";
    unfence-peer "touch /run/kisscluster/wake/failover";
    split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
    local-io-error "touch /run/kisscluster/wake/failover";
    before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
  }
""",)
TOKEN = re.compile(r'#[^\n]*|("(?:\\.|[^"\\])*"|[{};]|[^\s{};"#]+)')
# the statements that differ from guest to guest
PLACE = r"net protocol C|device minor \d+|disk /\S+|meta-disk internal"
THIN = r"( volume \d+ { disk { discard-zeroes-if-aligned yes ; } })*"  # zeroes in place of a TRIM would fill the pool
VOLUMES = r"( volume \d+ { device minor \d+ ; disk /\S+ ; meta-disk internal ; })+"
HOSTS = rf"( on \S+ {{ address [\d.:]+ ;{THIN} }}){{2}}"


def _words(text: str) -> str:
    """DRBD configuration without comments, with one space between tokens."""
    return " ".join(word for word in TOKEN.findall(text) if word)


def options_of(template: str) -> str:
    """The text between the resource's name and its volumes in a template."""
    return template.partition("}} {")[2].partition("{%")[0]


def is_ours(text: str, forms: Sequence[str]) -> bool:
    """Does the file contain exactly what one of these templates produces?"""
    bodies = "|".join(re.escape(_words(form)) for form in forms)
    return re.fullmatch(rf"resource \S+ {{ ({bodies}){VOLUMES}{HOSTS} }}", _words(text)) is not None


def _statements(text: str) -> Iterator[str]:
    """Each statement, prefixed with its sections except `resource`, `on` and `volume`."""
    sections: list[str] = []
    for statement, end in re.findall(r"((?:\"(?:\\.|[^\"\\])*\"|[^{};\"])*)([{};])", _words(text)):
        part = statement.strip()
        if end == "{":
            sections.append(part.split(" ")[0])
        elif end == "}":
            sections[-1:] = []
        elif part:
            yield " ".join([*(section for section in sections if section not in ("resource", "on", "volume")), part])


def beyond(text: str, forms: Sequence[str], addresses: Collection[str]) -> list[str]:
    """The statements that no template has. Rewriting the file would lose them."""
    known = {statement for form in forms for statement in _statements(form)}
    others = re.findall(r"(?:^|} )(resource \S+) {", _words(text))[1:]
    place = rf"{PLACE}|address (ipv4 )?({'|'.join(map(re.escape, addresses))}):\d+"
    return others + [part for part in _statements(text) if part not in known and not re.fullmatch(place, part)]


def made_by_hand(text: str, forms: Sequence[str], addresses: Collection[str], folder: str = "/etc/drbd.d"
                 ) -> dict[str, dict[str, Any]]:
    """The resources with a hand-written file, from `drbdadm dump-xml`. addresses: those of the storage link.

    beyond: the statements that no template has. apart: the volumes with external meta-data.
    """
    out = {}
    for resource in ElementTree.fromstring(text).iter("resource"):
        name, source = resource.get("name", ""), resource.get("conf-file-line", "").rpartition(":")[0]
        apart = {int(volume.get("vnr", "0")) for volume in resource.iter("volume")
                 if (volume.findtext("meta-disk") or "").strip() != "internal"}
        try:
            part = _contents(f"{folder}/{name}.res") if os.path.samefile(source, f"{folder}/{name}.res") else None
        except OSError:
            part = None
        if part is None or not is_ours(part, forms):
            more = [f"all of it, in {source}"] if part is None else beyond(part, forms, addresses)
            out[name] = {"beyond": more, "apart": sorted(apart)}
    return out


def _contents(file: str) -> str:
    with open(file, encoding="utf-8", errors="replace") as stream:
        return stream.read()

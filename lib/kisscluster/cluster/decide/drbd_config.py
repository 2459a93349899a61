"""The options that a guest's DRBD resource needs, and a reader for DRBD's configuration files."""

import re

ZEROES = "disk discard-zeroes-if-aligned"
OPTIONS = """\
  disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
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
"""
BAD_SIZE = "at this size, DRBD can leave the last 256 KiB out of a resync"


def options(text: str) -> dict[str, str]:
    """Parse DRBD's configuration syntax into {"section option": value}."""
    out: dict[str, str] = {}
    path: list[str] = []
    words: list[str] = []
    for token in filter(None, re.findall(r'#.*|("(?:\\.|[^"\\])*"|[{};]|[^\s{};"#]+)', text)):
        if token not in "{};":
            words.append(token.strip('"'))
            continue
        if token == ";":
            out[" ".join([*path, *words[:1]])] = " ".join(words[1:])
        elif token == "{":
            path = [*path, " ".join(words)]
        elif token == "}":
            path = path[:-1]
        words = []
    return out


def may_trim(found: dict[str, str], name: str, node: str, volume: str) -> bool:
    """May a guest's TRIM reach this node's disk? `found`: the options in the file of its resource.

    DRBD obeys `discard-zeroes-if-aligned no` only on the receiving node, and trims the primary's disk regardless. That
    disk may then return other data than the zeroes of its peer. Like drbdadm, this ignores a volume outside of `on`.
    """
    sections = (f"on {node} volume {volume} ", f"on {node} ", "")
    keys = (f"resource {name} {section}{ZEROES}" for section in sections)
    return next((found[key] for key in keys if key in found), "yes") != "no"


def is_bad_size(size: int) -> bool:
    """`size`: the bytes of a DRBD device. See docs/drbd.md, "A size to avoid"."""
    blocks = -(-size // 4096)
    return blocks > 0 and blocks % 64 == 0

"""The options that a guest's DRBD resource needs, and the reader and writer of DRBD's configuration files.

The collection and the package share this file by a link, so it imports from neither.
"""

import re
from collections.abc import Iterator, Mapping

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
TOKEN = r'#.*|"(?:\\.|[^"\\])*"|[{};]|[^\s{};"#]+'
ABSENT_VOLUME = "# volume {} is absent"  # a line in the resource of a guest whose later disks keep their places
BACKING_DISK = r"resource (\S+)(?: on (\S+))?(?: volume (\d+))? disk"  # a key of options()
LAST_WORD = 64 * 4096  # bytes of a device that the last word of its bitmap covers


def _statements(text: str) -> Iterator[tuple[list[str], list[str] | None, slice]]:
    """Each option's sections, words and place. A section itself has no words, and its place is behind its brace."""
    path: list[str] = []
    words: list[str] = []
    start = 0
    for token in re.finditer(TOKEN, text):
        if token[0] == ";" and words:
            yield path, words, slice(start, token.end())
        elif token[0] == "{":
            path = [*path, " ".join(words)]
            yield path, None, slice(token.end(), token.end())
        elif token[0] == "}":
            path = path[:-1]
        if token[0] in ("{", "}", ";"):
            words = []
        elif not token[0].startswith("#"):
            start = start if words else token.start()
            words.append(token[0].removeprefix('"').removesuffix('"'))


def options(text: str) -> dict[str, str]:
    """Parse DRBD's configuration syntax into {"section option": value}."""
    return {" ".join([*path, words[0]]): " ".join(words[1:]) for path, words, _ in _statements(text) if words}


def common_options(text: str) -> dict[str, str]:
    """The options of the section `common` by their bare names: DRBD accepts some in several of its subsections."""
    return {key.split()[-1]: value for key, value in options(text).items() if key.startswith("common ")}


def has_common(text: str) -> bool:
    return any(path == ["common"] for path, _, _ in _statements(text))


def has_resource(text: str) -> bool:
    return any(path[0].startswith("resource ") for path, _, _ in _statements(text) if path)


def with_option(text: str, key: str, value: str | None) -> str:
    """Set an option of the section `common`, such as "net max-buffers". None removes it. Every other byte stays."""
    section, _, name = key.rpartition(" ")
    if common_options(text).get(name) == value:
        return text
    is_plain = re.fullmatch(r"[\w-]+", value or "") and name != "shared-secret"
    option = "" if value is None else f"{name} {value};" if is_plain else f'{name} "{value}";'
    bodies = {}
    for path, words, place in _statements(text):
        if path[:1] == ["common"] and words and words[0] == name:
            before = text[: place.start]
            return (before if option else before.removesuffix(" ")) + option + text[place.stop :]
        if not words:
            bodies[" ".join(path)] = place.stop
    body = bodies.get(f"common {section}".strip())
    if body is None:
        body, option = bodies["common"], f"{section} {{ {option} }}"
    return f"{text[:body]} {option}{text[body:]}"


def may_trim(found: dict[str, str], name: str, node: str, volume: str) -> bool:
    """May a guest's TRIM reach this node's disk? `found`: the options in the file of its resource.

    DRBD obeys `discard-zeroes-if-aligned no` only on the receiving node, and trims the primary's disk regardless. That
    disk may then return other data than the zeroes of its peer. Like drbdadm, this ignores a volume outside of `on`.
    """
    sections = (f"on {node} volume {volume} ", f"on {node} ", "")
    keys = (f"resource {name} {section}{ZEROES}" for section in sections)
    return next((found[key] for key in keys if key in found), "yes") != "no"


def backing_disks(found: Mapping[str, str], node: str) -> Iterator[tuple[str, int, str]]:
    """The resource, the volume's number and the path of each disk below DRBD on this node. `found`: from options()."""
    for key, path in sorted(found.items()):
        place = re.fullmatch(BACKING_DISK, key)
        if place and (place[2] or node).split(".")[0] == node:
            yield place[1], int(place[3] or 0), path


def absent_volumes(text: str) -> list[int]:
    """The numbers of the removed disks. Without that line, a gap in a hand-written resource leaves no place free."""
    return sorted(map(int, set(re.findall(rf"(?m)^\s*{ABSENT_VOLUME.format('([1-9][0-9]?)')}\s*$", text))))


def is_bad_size(size: int) -> bool:
    """`size`: the bytes of a DRBD device. See docs/dev/drbd.md, "A size to avoid"."""
    blocks = -(-size // 4096)
    return blocks > 0 and blocks % 64 == 0

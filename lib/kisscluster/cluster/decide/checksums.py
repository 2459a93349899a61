"""DRBD's checksums for resyncs. Nodes that disagree on them do not connect (docs/drbd.md, "Checksums")."""

import re

from kisscluster.cluster.decide.drbd_config import options

KEY, ALGORITHM = "common net csums-alg", "sha256"
PATIENCE = 3  # refusals in a row, after which the peer evidently keeps its checksums
BRACE = r"(?:\s|#.*\n)*{"
REFUSAL = re.compile(r'\bdrbd(\d+): Different csums-alg settings\. me="(.*)" peer="(.*)"')


def refusals(log: str, name: str, minors: list[int]) -> list[tuple[str, str] | None]:
    """For each connection in the kernel's log: this node's and the peer's algorithm, if it failed because of them."""
    found: list[tuple[str, str] | None] = []
    for line in log.splitlines():
        if f"drbd {name}: Handshake successful" in line:
            found.append(None)
        elif (refusal := REFUSAL.search(line)) and int(refusal[1]) in minors:
            found[-1:] = [(refusal[2], refusal[3])]
    return found


def needed(connections: list[tuple[str, str] | None]) -> bool | None:
    """Must this node turn checksums on or off in order to connect? None: neither.

    The node that has them yields first, or both would change at once. A peer before 0.5 never yields.
    """
    if connections[-1:] == [(ALGORITHM, "")]:
        return False
    if connections[-PATIENCE:] == [("", ALGORITHM)] * PATIENCE:
        return True
    return None


def switched(text: str, on: bool) -> str:
    """global_common.conf with checksums on or off. It is unchanged if it has another algorithm, or no place for one."""
    before = options(text)
    if before.get(KEY) != (None if on else ALGORITHM):
        return text
    wanted = {key: value for key, value in before.items() if key != KEY} | ({KEY: ALGORITHM} if on else {})
    option = f"csums-alg {ALGORITHM};"
    additions = [(f"net{BRACE}", rf"\g<0> {option}"), (f"common{BRACE}", rf"\g<0> net {{ {option} }}")]
    for pattern, replacement in additions if on else [(r" ?csums-alg\s[^;\n]*;", "")]:
        for place in re.finditer(pattern, text):  # it may be in a comment, or in another section
            draft = text[: place.start()] + place.expand(replacement) + text[place.end() :]
            if options(draft) == wanted:
                return draft
    return text

"""DRBD's checksums for resyncs. Nodes that disagree on them do not connect (docs/dev/drbd.md, "Checksums")."""

import re

from kisscluster.cluster.decide.drbd_config import common_options, has_common, with_option

ALGORITHM = "sha256"
PATIENCE = 3  # refusals in a row, after which the peer evidently keeps its checksums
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

    The node that has them yields first, or both would change at once. If it does not, the other one follows.
    """
    if connections[-1:] == [(ALGORITHM, "")]:
        return False
    if connections[-PATIENCE:] == [("", ALGORITHM)] * PATIENCE:
        return True
    return None


def switched(text: str, on: bool) -> str:
    """global_common.conf with checksums on or off. It is unchanged if it has another algorithm, or no place for one."""
    if not has_common(text) or common_options(text).get("csums-alg", ALGORITHM) != ALGORITHM:
        return text
    return with_option(text, "net csums-alg", ALGORITHM if on else None)

"""The flag `unfinished` by which kc-configure keeps a guest down. It also lists the added disks that are being filled.

So the permission to overwrite such a disk ends at the moment at which the guest may start.
"""

from collections.abc import Collection

from kisscluster.cluster.decide.facts import CONFIGURE
from kisscluster.cluster.decide.operator_flags import Flag

FILLS = " # fills "


def text(node: str, volumes: Collection[int]) -> str:
    return f"{node} {CONFIGURE}" + (FILLS + " ".join(map(str, sorted(volumes))) if volumes else "")


def is_ours(flag: Flag) -> bool:
    return flag.yes and flag.text.partition(" ")[2].partition(FILLS)[0] == CONFIGURE


def filling(flag: Flag) -> set[int]:
    words = flag.text.partition(FILLS)[2].split() if is_ours(flag) else []
    return {int(word) for word in words if word.isdecimal()}

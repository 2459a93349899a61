"""The option --disk of kc-restore. No chosen volume means a whole restore.

The flag `unfinished` holds the interrupted command, so that command also shows which volumes may be half written.
"""

import argparse
import re
from collections.abc import Collection

from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, FIRMWARE_VOLUME, volume_name

BY_WORD = {str(number): number for number in range(FIRMWARE_VOLUME)}
BY_WORD |= {extra.key: number for number, extra in EXTRA_VOLUMES.items()}


def volume_number(word: str) -> int:
    if word not in BY_WORD:
        expected = "the number of a disk, firmware or tpm; the first disk is 0. For several: --disk 0 --disk 1"
        raise argparse.ArgumentTypeError(f"{word!r}: expected {expected}")
    return BY_WORD[word]


def options(volumes: Collection[int]) -> list[str]:
    return [part for word, number in BY_WORD.items() if number in volumes for part in ("--disk", word)]


def of_command(command: str) -> set[int]:
    """These options must come first, so that no backup's name can pass for one."""
    found = re.match(r"kc-restore((?: --disk \w+)+)", command)
    return {BY_WORD[word] for word in found[1].split() if word in BY_WORD} if found else set()


def refusal(vm: VmFacts, chosen: Collection[int], written: Collection[int]) -> str:
    """A restore that succeeds lets the guest start. So it must write all that an interrupted command has begun."""
    if vm.is_intact:
        return ""
    begun = of_command(vm.unfinished)
    if left := sorted(begun.difference(written)):
        why = f"this would leave {' and '.join(map(volume_name, left))} partly overwritten"
    elif chosen and not begun:
        why = "any of its disks may be partly overwritten, so --disk is not enough"
    else:
        return ""
    return f"{why}; first run this again: {vm.unfinished}"

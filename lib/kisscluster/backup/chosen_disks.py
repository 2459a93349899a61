"""The option --disk of kc-restore. No chosen volume means a whole restore.

The flag `unfinished` holds the interrupted command, so that command also shows which volumes may be half written.
A whole restore lists them in a comment.
"""

import argparse
import re
import shlex
from collections.abc import Collection

from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.cluster.decide.operator_flags import NOT_BEGUN, WRITES, Flag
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


def comment(volumes: Collection[int]) -> str:
    return WRITES + " ".join(map(str, sorted(volumes))) if volumes else ""


def begun(flag: Flag, backup: str, volumes: Collection[int]) -> set[int]:
    """The volumes that the flag's command may have half written. `volumes`: those of the guest.

    A rollback lists none, and neither does a restore by 0.10. That one is made good by its own backup.
    """
    command = flag.text.partition(" ")[2].removesuffix(NOT_BEGUN)
    if chosen := of_command(command):
        return chosen
    if listed := re.search(rf"{WRITES}([\d ]+)$", command):
        return set(map(int, listed[1].split())).intersection(volumes)
    return set() if f"{command} ".startswith(f"kc-restore {shlex.quote(backup)} ") else set(volumes)


def refusal(vm: VmFacts, chosen: Collection[int], left: Collection[int]) -> str:
    """A restore that succeeds lets the guest start. So it must write all that an interrupted command has begun.

    `left`: the begun volumes that this restore does not write.
    """
    if vm.is_intact:
        return ""
    again = f"first run this again: {vm.unfinished}"
    if chosen and not of_command(vm.unfinished):
        return f"any of its disks may be partly overwritten, so --disk is not enough; {again}"
    if not left:
        return ""
    why = f"this would leave {' and '.join(map(volume_name, sorted(left)))} partly overwritten; {again}"
    return f"{why}\nor accept the damage with `kc-vm-start --unfinished {vm.name}`, and then repeat this restore"

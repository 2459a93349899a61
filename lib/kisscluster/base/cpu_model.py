"""CPU models. A guest can migrate only to a CPU that has every feature the guest has seen."""

import re
import zlib
from typing import NamedTuple

from kisscluster.base.cpu_levels import LEVELS

# Flags that guests use beyond a level. Other flags are internal to the kernel and change with its version.
GUEST_FLAGS = (
    "rtm|hle|mpx|adx|rdrand|rdseed|sha_ni|gfni|vaes|vpclmulqdq|avx.*|amx.*|xsave.*|xgetbv1|fsgsbase|erms|fsrm|invpcid|pku|"
    "clflushopt|clwb|movdir.*|rdpid|rdtscp|serialize|sse4a|xop|fma4|tbm|3dnow.*|la57|umip|smap|smep|pdpe1gb|waitpkg|wbnoinvd"
)

LEAVES = ((1, 0), (7, 0), (0x80000008, 0))  # the CPUID leaves to query from KVM
ARCH_CAPABILITIES = 0x10A  # IA32_ARCH_CAPABILITIES, in which an Intel CPU lists the flaws that it does not have
# CPU protections: QEMU flag, leaf, register (0 is EAX) and bit. The nodes exchange positions in this list, so only
# append to it, and only flags that the QEMU of both Debian releases knows.
_BITS = """
    spec-ctrl 7 3 26, stibp 7 3 27, ssbd 7 3 31, md-clear 7 3 10, ibpb 80000008 1 12, ibrs 80000008 1 14,
    amd-stibp 80000008 1 15, amd-ssbd 80000008 1 24, virt-ssbd 80000008 1 25, amd-no-ssb 80000008 1 26,
    smep 7 1 7, smap 7 1 20, umip 7 2 2, pcid 1 2 17, invpcid 7 1 10, arch-capabilities 10a 1 0, rdctl-no 10a 0 0,
    ibrs-all 10a 0 1, skip-l1dfl-vmentry 10a 0 3, ssb-no 10a 0 4, mds-no 10a 0 5, pschange-mc-no 10a 0 6,
    taa-no 10a 0 8
"""
PROTECTIONS = {
    name: (int(leaf, 16), int(register), int(bit))
    for name, leaf, register, bit in (line.split() for line in _BITS.split(","))
}


class CpuFeatures(NamedTuple):
    """What a guest sees besides its level: the CPU's identity, which implies its flaws, and one bit per protection."""

    family: int
    model: int
    stepping: int
    protections: int

    def __str__(self) -> str:
        return f"{self.family}.{self.model}.{self.stepping}.{self.protections:x}"

    @classmethod
    def parse(cls, text: str | None) -> "CpuFeatures | None":
        found = re.fullmatch(r"(\d{1,3})\.(\d{1,3})\.(\d{1,2})\.([0-9a-f]{1,16})", text or "")
        return cls(int(found[1]), int(found[2]), int(found[3]), int(found[4], 16)) if found else None

    @classmethod
    def from_registers(cls, registers: dict[int, tuple[int, ...]]) -> "CpuFeatures":
        """Decode what KVM supports: EAX to EDX for each of LEAVES, and for ARCH_CAPABILITIES."""
        one = registers[1][0]
        family, model = one >> 8 & 15, one >> 4 & 15
        if family in (6, 15):
            model += (one >> 16 & 15) << 4
        if family == 15:
            family += one >> 20 & 255
        found = 0
        for place, (leaf, register, bit) in enumerate(PROTECTIONS.values()):
            found |= (registers.get(leaf, (0,) * 4)[register] >> bit & 1) << place
        return cls(family, model, one & 15, found)

    def common(self, other: "CpuFeatures | None") -> "CpuFeatures":
        return self._replace(protections=self.protections & other.protections) if other else self

    def beyond(self, other: "CpuFeatures") -> str:
        """List the protections that `other` lacks, or return ""."""
        missing, names = self.protections & ~other.protections, list(PROTECTIONS)
        words = [name for place, name in enumerate(names) if missing >> place & 1]
        if missing >> len(names):
            words.append("features from a later release")
        return ", ".join(words)

    @property
    def words(self) -> list[str]:
        known = [name for place, name in enumerate(PROTECTIONS) if self.protections >> place & 1]
        identity = [f"family={self.family}", f"model={self.model}", f"stepping={self.stepping}"]
        return identity + [f"{name}=on" for name in known]


class Processor(NamedTuple):
    """A node's CPU: model name, highest level (or `plain`), and the vendor with a digest of the other guest flags."""

    name: str = ""
    level: str = "plain"
    kind: str = ""

    def __str__(self) -> str:
        return ", ".join(self)

    @classmethod
    def parse(cls, text: str | None) -> "Processor":
        words = (text or "").rsplit(", ", 2)
        return cls(*words) if len(words) == 3 else cls()

    @classmethod
    def from_cpuinfo(cls, cpuinfo: str) -> "Processor | None":
        """Parse the first processor in /proc/cpuinfo."""
        fields = dict(re.findall(r"(?m)^(vendor_id|model name|flags)\s*: (.*)$", cpuinfo.partition("\n\n")[0]))
        if len(fields) < 3:
            return None
        flags = set(fields["flags"].split())
        levels = [level for level, names in LEVELS.items() if {re.sub(r"[.-]", "_", name) for name in names} <= flags]
        used = " ".join(sorted(filter(re.compile(GUEST_FLAGS).fullmatch, flags)))  # compiled only when needed
        kind = f"{fields['vendor_id']} {zlib.crc32(used.encode()):08x}"
        return cls(fields["model name"], levels[-1] if levels else "plain", kind)


def common(one: Processor, other: Processor) -> str:
    """Return the `cpu` value that suits both nodes, or "". None suits two vendors, whose instructions differ."""
    if one == other:
        return "host"
    level = min(one.level, other.level, key=["plain", *LEVELS].index)
    return level if level in LEVELS and one.kind.split()[:1] == other.kind.split()[:1] else ""

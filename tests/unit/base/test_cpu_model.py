"""The CPU model and the protections that both nodes can offer a guest."""

from __future__ import annotations

from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.cpu_model import ARCH_CAPABILITIES, CpuFeatures, Processor, common


def cpuinfo(name: str, *flags: str, maker: str = "GenuineIntel") -> str:
    lines = {"processor": "0", "vendor_id": maker, "model name": name, "flags": f"fpu {' '.join(flags)}"}
    return "".join(f"{key}\t: {value}\n" for key, value in lines.items()) + "\nprocessor\t: 1\n"


def processor(*given: str, maker: str = "GenuineIntel") -> Processor:
    found = Processor.from_cpuinfo(cpuinfo(*given, maker=maker))
    assert found and Processor.parse(str(found)) == found
    return found


def test_common_cpu_model_is_host_for_equal_cpus_else_their_shared_x86_64_level_or_none() -> None:
    """The flags are spelt as in /proc/cpuinfo."""
    v2, v3 = (" ".join(LEVELS[level]).replace(".", "_").replace("-", "_") for level in ("x86-64-v2", "x86-64-v3"))
    old, new, plain = processor("Old, 2 GHz", v2), processor("New", v3), processor("Pentium")
    assert (old.level, new.level, plain.level) == ("x86-64-v2", "x86-64-v3", "plain")
    assert processor("New", v3.replace("bmi2", "")).level == "x86-64-v2"
    assert common(old, new) == "x86-64-v2" and common(new, new) == "host" and common(new, plain) == ""
    assert common(new, processor("New", v3, "rtm")) == "x86-64-v3", "another microcode takes something away"
    assert common(new, processor("New", v3, "nopl rep_good")) == "host", "another kernel lists other flags"
    assert common(new, processor("New", v3, maker="AuthenticAMD")) == ""
    assert Processor.from_cpuinfo("") is None and Processor.parse(None) == Processor.parse("Old (1)") == Processor()


def test_cpu_security_features_are_read_from_cpuid_and_reduced_to_those_of_both_nodes() -> None:
    """The registers are those of a Cascade Lake and of an Epyc, which has no ARCH_CAPABILITIES."""
    registers = {1: (0x50657, 0, 1 << 17, 0), 7: (0, 1 << 7, 0, 1 << 10 | 1 << 26), ARCH_CAPABILITIES: (0b100011, 1)}
    found = CpuFeatures.from_registers(registers)
    argv = ["spec-ctrl", "md-clear", "smep", "pcid", "arch-capabilities", "rdctl-no", "ibrs-all", "mds-no"]
    assert found.words == ["family=6", "model=85", "stepping=7", *(f"{argument}=on" for argument in argv)]
    epyc = CpuFeatures.from_registers({1: (0x830F10, 0, 0, 0), 7: (0, 1 << 7, 0, 1 << 26),
                                       0x80000008: (0, 1 << 12, 0, 0)})
    assert epyc.words == ["family=23", "model=49", "stepping=0", "spec-ctrl=on", "ibpb=on", "smep=on"]
    both = found.common(epyc)
    assert both.words == [*found.words[:4], "smep=on"] and both.beyond(epyc) == "" and found.common(None) == found
    assert found.beyond(epyc) == "md-clear, pcid, arch-capabilities, rdctl-no, ibrs-all, mds-no"
    assert CpuFeatures.parse(str(found)) == found and len(str(found)) < 30
    assert [CpuFeatures.parse(wrong) for wrong in (None, "", "6.85.7", "6.85.7.x", "6.85.7.1,+avx")] == [None] * 5

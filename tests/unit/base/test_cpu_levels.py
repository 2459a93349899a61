"""The x86-64 levels, compared with the flags that Linux shows for Intel's generations."""

import pytest

from kisscluster.base.cpu_model import Processor

NEHALEM = "fpu sse2 pni ssse3 cx16 sse4_1 sse4_2 popcnt lahf_lm"
WESTMERE = f"{NEHALEM} pclmulqdq aes"
IVY_BRIDGE = f"{WESTMERE} xsave avx f16c xsaveopt"
HASWELL = f"{IVY_BRIDGE} fma movbe abm bmi1 avx2 bmi2"
SKYLAKE_SERVER = f"{HASWELL} avx512f avx512dq avx512cd avx512bw avx512vl"


@pytest.mark.parametrize(("flags", "level"), [
    (NEHALEM, "plain"), (WESTMERE, "x86-64-v2"), (IVY_BRIDGE, "x86-64-v2"), (HASWELL, "x86-64-v3"),
    (SKYLAKE_SERVER, "x86-64-v4")], ids=["Nehalem", "Westmere", "Ivy Bridge", "Haswell", "Skylake"])
def test_processor_gets_the_highest_x86_64_level_whose_flags_it_has(flags: str, level: str) -> None:
    found = Processor.from_cpuinfo(f"vendor_id\t: GenuineIntel\nmodel name\t: Xeon\nflags\t: {flags}\n\n")
    assert found and found.level == level

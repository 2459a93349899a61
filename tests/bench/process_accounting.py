"""The processor time of a virtual node by program, also of the processes that have ended: see acct(5)."""

from __future__ import annotations

import base64
import re
import struct
from collections import Counter

from tests.lab.pair import Pair

FILE = "/run/accounting"
RECORD = struct.Struct("<32x2H12x16s")  # of struct acct_v3: ac_utime, ac_stime and ac_comm
TICKS = 100  # in a second, there and in /proc


def begin(pair: Pair, node: str) -> Counter[str]:
    """Start the accounting, and return the seconds so far."""
    pair.run(node, f"""touch {FILE}; python3 -c 'import ctypes; exit(ctypes.CDLL(None).acct(b"{FILE}"))'""")
    return seconds(pair, node)


def seconds(pair: Pair, node: str) -> Counter[str]:
    """A process counts under its last name, so QEMU includes the kc-vm-start that has become it."""
    living, _, ended = pair.run(node, f"cat /proc/[0-9]*/stat; echo ended; base64 {FILE}").stdout.rpartition("ended\n")
    spent: Counter[str] = Counter()
    for name, rest in re.findall(r"(?m)^\d+ \((.*)\) (.*)", living):
        spent[_family(name)] += sum(map(int, rest.split()[11:13])) / TICKS
    for *times, name in RECORD.iter_unpack(base64.b64decode(ended)):
        ticks = sum((time & 0x1FFF) << 3 * (time >> 13) for time in times)  # comp_t has an exponent of base 8
        spent[_family(name.rstrip(b"\0").decode())] += ticks / TICKS
    return spent


def _family(name: str) -> str:
    """The kernel's threads are named after their disk or processor, and a QEMU after its guest."""
    return re.sub(r"^(drbd_|kworker|kvm-|kc-vm).*", r"\1*", name)

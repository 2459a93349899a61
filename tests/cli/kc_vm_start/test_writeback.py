"""A node writes out its page cache within a second while a guest has UEFI variables or TPM state in it.

tests/virtual/test_uefi_variables.py has the real kernel.
"""

from pathlib import Path

import pytest

from tests.cli.drbd_states import BOTH_PRIMARY
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.node import FakeNode, put

DEFAULTS = {"expire": 3000, "writeback": 500}
UEFI, TPM = "firmware = uefi\n", "tpm = yes\n"


def setting(node: FakeNode, name: str) -> Path:
    return node.base / f"root/proc/sys/vm/dirty_{name}_centisecs"


def configure(node: FakeNode, volume: int, **settings: int) -> None:
    for name, value in (DEFAULTS | settings).items():
        put(setting(node, name), f"{value}\n")
    for device in node.volumes("web1", {0: 4096, volume: 1 << 20}, 20).values():
        device.write_bytes((b"nilmptws".ljust(40) + b"_FVH").ljust(1 << 20))  # both signatures


def longest_wait(node: FakeNode) -> float:
    """Seconds that a page can stay dirty. A period of 0 switches the writeback off."""
    age, period = (int(setting(node, name).read_text()) / 100 for name in DEFAULTS)
    return age + 2 * period if period else float("inf")


@pytest.mark.parametrize("arrives", [False, True], ids=["boot", "migration"])
@pytest.mark.parametrize(("keys", "volume"), [(UEFI, 100), (TPM, 101)], ids=["uefi", "tpm"])
def test_start_limits_the_writeback_to_a_second(node: FakeNode, keys: str, volume: int, arrives: bool) -> None:
    configure(node, volume)
    if arrives:
        node.facts({"local/incoming/web1": "", "drbd/web1": BOTH_PRIMARY})
    done = direct_start(node, keys)
    assert done.returncode == 0, done.stderr
    assert ("-incoming" in node.called()[-1]) == arrives
    assert longest_wait(node) < 1


@pytest.mark.parametrize("period", [0, 500])
@pytest.mark.parametrize("volume", [100, 101])
def test_housekeeping_limits_the_writeback_for_a_running_guest(node: FakeNode, volume: int, period: int) -> None:
    """The guest has started before an upgrade, or before `sysctl --system`."""
    configure(node, volume, writeback=period)
    node.call("kc-housekeeping")
    assert longest_wait(node) > 30, "it does not run here"
    node.facts({"local/running/web1": ""})
    node.call("kc-housekeeping")
    assert longest_wait(node) < 1


def test_other_guests_leave_the_writeback_unchanged(node: FakeNode) -> None:
    configure(node, 1)
    assert direct_start(node).returncode == 0
    node.call("kc-housekeeping")
    assert {name: int(setting(node, name).read_text()) for name in DEFAULTS} == DEFAULTS

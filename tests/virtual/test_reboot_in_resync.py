"""A resync on the kernel's DRBD continues after a clean reboot of its target."""

import re

import pytest

from tests.virtual.conftest import SharedPair

SLOW = 300  # seconds


@pytest.mark.hours
def test_only_the_rest_is_resynced_after_a_reboot(shared: SharedPair) -> None:
    pair = shared.take(volumes=1)

    def resyncs() -> list[int]:
        """The KiB with which each began."""
        log = pair.run("node1", "dmesg", SLOW).stdout
        return [int(size) for size in re.findall(r"drbd10\b.*Began resync as SyncSource \(will sync (\d+) KB", log)]

    def left() -> int:
        return int(re.findall(r"(?s)\b10: cs:.*?oos:(\d+)", pair.read("node1", "/proc/drbd"))[0])

    pair.run("node2", "kc-standby --wait on", SLOW)
    pair.run("node1", "dmesg --clear", SLOW)
    pair.run("node2", "drbdadm disk-options --c-plan-ahead=0 --resync-rate=40k web1 && drbdadm invalidate web1", SLOW)
    pair.wait(lambda: resyncs() and left() < 0.7 * resyncs()[0], SLOW, "a part is resynced")
    pair.run("node2", "systemctl --no-block reboot", SLOW)
    pair.wait(lambda: len(resyncs()) > 1, 2 * SLOW, "the resync begins again")
    whole, rest = resyncs()[:2]
    assert 0 < rest < 0.8 * whole

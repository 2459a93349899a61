"""kc-heartbeat's loop makes only system calls that do not wait for the kernel's network lock.

Before you add one here, read its source in Linux, and enter it in docs/dev/platform.md, "The network lock".
"""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.lab import isolate
from tests.lab.pair import PRODUCTION, wait
from tests.net.heartbeat_pair import HeartbeatPair, cut_off

CHECKED = {
    "socket AF_INET", "socket AF_PACKET", "socket AF_UNIX", "bind", "getsockname", "sendto", "recvfrom",
    "setsockopt IP_TTL", "setsockopt IP_TOS", "ioctl SIOCGIFINDEX", "ioctl SIOCGIFNAME", "ioctl FIONBIO",
    "ioctl TCGETS", "ioctl TCGETS2", "ioctl FIOCLEX",  # Python's open()
}
DECISIVE_ARGUMENT = {"socket": 0, "ioctl": 1, "setsockopt": 2, "getsockopt": 2}
NETWORK_FILE = re.compile(r'"(/(?:sys|proc)/(?:[^"]*/)?net\b[^"]*)"')


@contextmanager
def traced(pid: int, log: Path) -> Iterator[None]:
    """Trace the main thread. Calls for files and memory differ between Debian's releases, and are left out."""
    command = ["strace", "-q", "-s0", "-e", "trace=%network,ioctl,openat", "-o", str(log), "-p", str(pid)]
    with subprocess.Popen(command, preexec_fn=isolate.die_with_parent) as strace:
        try:
            wait(lambda: log.exists() and log.read_text(), 10, "strace is attached")
            yield
        finally:
            strace.terminate()


def calls_in(log: Path) -> set[str]:
    calls = set()
    for name, arguments in re.findall(r"^(\w+)\((.*)\) += ", log.read_text(), re.MULTILINE):
        if name == "openat":
            calls.update(NETWORK_FILE.findall(arguments))
        elif name in DECISIVE_ARGUMENT:
            calls.add(f"{name} {arguments.split(', ')[DECISIVE_ARGUMENT[name]]}")
        else:
            calls.add(name)
    return calls


@pytest.mark.needs("strace")
def test_loop_makes_only_checked_calls_while_an_address_appears_and_the_peer_dies_and_returns(
        heartbeats: HeartbeatPair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
    log, address = tmp_path / "strace", f"{PRODUCTION['node2']}/24 dev br0"
    heartbeats.inside("node2", f"ip address delete {address}", f"ip address replace {address}")
    heartbeats.start()
    wait(lambda: heartbeats.read("node2", "links"), 10, "the loop runs")
    with traced(heartbeats.daemons["node2"].pid, log):
        heartbeats.inside("node2", f"ip address add {address}", "true")
        heartbeats.settled()
        cut_off(heartbeats, "node1")
        wait(lambda: heartbeats.fact("node2", "trace") == "down", 10, "the peer counts as dead")
        heartbeats.net.heal()
        heartbeats.settled()
    calls = calls_in(log)
    assert {"socket AF_PACKET", "setsockopt IP_TTL"} <= calls, "the trace lacks the ARP probes or the pings"
    assert calls - CHECKED == set()

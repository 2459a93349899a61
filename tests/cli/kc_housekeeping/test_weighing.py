"""kc-housekeeping --weigh, and the tick's measurements for the time of a migration."""

import os
import subprocess
from collections.abc import Iterator

import pytest

from kisscluster.cluster.observe.migration_sizes import Sample
from tests.cli.node import FakeNode, put, until

pytestmark = pytest.mark.long

START = "systemctl --no-block start kc-weigh.service"
# Of its 64 MiB, 16 are random, 16 shrink to nothing, and the rest are zeroes. It keeps rewriting 8.
QEMU = """
import mmap, os, time
open("/proc/self/comm", "w").write("kc-web1")
memory = mmap.mmap(-1, 64 << 20)
memory[:32 << 20] = os.urandom(16 << 20) + b"x" * (16 << 20)
print(flush=True)
while True:
    memory[:8 << 20:4096] = os.urandom(2048)
    time.sleep(0.5)
"""


@pytest.fixture
def guest(node: FakeNode) -> Iterator[subprocess.Popen[bytes]]:
    """web1, behind a link that needs a minute for it."""
    with subprocess.Popen(["/usr/bin/python3", "-c", QEMU], stdout=subprocess.PIPE) as process:
        assert process.stdout and process.stdout.readline()
        node.facts({"local/running/web1": "", "vm/web1/pid": str(process.pid), "link": "1000 1.00"})
        yield process
        process.kill()


def sample(node: FakeNode) -> Sample | None:
    file = node.run / "weight/web1"
    return Sample.parse(file.read_text()) if file.exists() else None


def is_queued(node: FakeNode) -> bool:
    node.settle()
    return START in node.called()


def test_periodic_check_samples_a_guests_memory_only_without_a_recent_sample_and_on_a_slow_link(
        node: FakeNode, guest: subprocess.Popen[bytes]) -> None:
    assert is_queued(node) and not is_queued(node)
    node.facts({"weighing": None, "weight/web1": f"{guest.pid} 40 64 32 0.5 0 0"})
    assert not is_queued(node)
    os.utime(node.run / "weight/web1", (0, 0))
    assert is_queued(node)
    node.facts({"weighing": None, "link": "1000 112.00"})
    assert not is_queued(node) and sample(node) is None


def test_measured_link_speed_is_discarded_when_the_network_cards_speed_changes(node: FakeNode) -> None:
    put(node.base / "root/proc/net/route", "Iface\nstor 0000000A 00000000 0001 0 0 0 00FFFFFF 0 0 0")
    node.facts({"link": "1000 11.00"})
    for card, record in (("1000", "1000 11.00"), ("-1", "1000 11.00"), ("10000", "10000 0.00")):
        put(node.base / "root/sys/class/net/stor/speed", card)
        node.settle()
        assert (node.run / "link").read_text() == f"{record}\n"


@pytest.mark.usefixtures("guest")
def test_sample_of_a_guests_memory_gives_size_use_and_compression_ratio(node: FakeNode) -> None:
    with node.started("kc-housekeeping", "--weigh"):
        until(lambda: (found := sample(node)) and found.weight.ratio < 1)
    found = sample(node)
    assert found and found.weight[:3] == pytest.approx((64, 32, 0.5), rel=0.1)


@pytest.mark.hours  # it takes a minute
@pytest.mark.usefixtures("guest")
def test_memory_sample_gives_the_rate_at_which_the_guest_rewrites_memory(node: FakeNode) -> None:
    assert node.call("kc-quorum", "--weigh").returncode == 0
    found = sample(node)
    assert found and found.weight[3:] == pytest.approx((8 / 5, 8), rel=0.2)


def test_guests_memory_use_is_qemus_resident_size_if_it_cannot_be_sampled(
        node: FakeNode, guest: subprocess.Popen[bytes]) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text().replace("64", "777"))
    assert node.call("kc-quorum", "--weigh").returncode == 0
    found = sample(node)
    assert found and found.pid == guest.pid and found.weight[:3] == (777, found.resident, 1)

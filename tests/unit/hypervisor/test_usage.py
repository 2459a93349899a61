"""The processor time, disk and network traffic of the guests, for kc-list."""

import os

import pytest

from kisscluster.hypervisor import qemu, usage
from kisscluster.hypervisor.usage import Rates, Usage
from tests.unit.files_node import FilesNode

FIRST = Usage(pid=7, moment=10, cpu=5, resident=0, read=100, written=100, received=50, sent=50)
LAST = Usage(pid=7, moment=12, cpu=8, resident=0, read=300, written=500, received=60, sent=80)


@pytest.mark.parametrize(("last", "rates"), [
    (LAST, Rates(150, 300, 20)), (LAST._replace(pid=8), Rates()), (LAST._replace(read=None), Rates(150, None, 20)),
    (LAST._replace(sent=0), Rates(150, 300, None))], ids=["usual", "restarted", "hidden counter", "new interface"])
def test_guests_load_is_the_growth_of_its_counters_or_unknown_if_they_were_reset(last: Usage, rates: Rates) -> None:
    assert usage.rates(FIRST, last) == rates


def test_load_is_not_reported_for_a_guest_whose_pid_file_is_missing_or_names_another_program(node1: FilesNode) -> None:
    node1.facts({"vm/web1/pid": str(os.getpid())})
    assert usage.read(node1.run, ["web1", "web2"]) == {}


def test_guests_traffic_is_summed_over_its_own_tap_devices_with_sent_and_received_swapped(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(qemu, "is_qemu", lambda *_: True)
    node1.facts({"vm/web1/pid": str(os.getpid())})
    for tap in ("web1.0", "web1.1", "web11.0"):
        node1.put(f"sys/class/net/{tap}/statistics/tx_bytes", "100\n")
        node1.put(f"sys/class/net/{tap}/statistics/rx_bytes", "1\n")
    found = usage.read(node1.run, ["web1"])["web1"]
    assert (found.received, found.sent) == (200, 2)

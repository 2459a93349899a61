"""A real QEMU records the crashes that it survives. container/test_crash_alarm.py has the guest's unit."""

import os
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.base.state import RunState
from kisscluster.hypervisor import guest_events, hardware, qemu
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.serial_guest import TIMEOUT, VM
from tests.lab.pair import wait

pytestmark = pytest.mark.needs("qemu-system-x86_64")
# Port and value. Windows' pvpanic writes 2 before its dump; the ib700 fires at once, unlike the i6300esb.
DUMP, WATCHDOG = "0x505 2", "0x443 15"


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RunState]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(qemu, "is_qemu", lambda pid, name: True)
    monkeypatch.setattr(qemu, "chown", lambda owner, path: None)
    for folder in ("console", "vm/web1"):
        os.makedirs(folder)
    vm = VM._replace(watchdog="yes", extra="-device ib700")
    guest_events.record(str(tmp_path), "")  # a start that is delayed
    words = hardware.arguments(vm, ".", [], hardware.Volumes([])) + guest_events.record(str(tmp_path), "")
    with subprocess.Popen(["qemu-system-x86_64", *words]) as process:
        try:
            Path("vm/web1/pid").write_text(str(process.pid))
            wait(lambda: '"return"' in Path("console/events.out").read_text(), TIMEOUT, "the monitor's answer")
            yield RunState(str(tmp_path))
        finally:
            process.kill()


def signal(run: RunState, write: str) -> Counter[str]:
    with Qmp("./qmp", TIMEOUT) as qmp:
        qmp.request("human-monitor-command", {"command-line": f"o /b {write}"})
        assert qmp.wait("GUEST_CRASHLOADED" if write == DUMP else "RESET", 1, TIMEOUT)
        assert qmp.execute("query-status")["status"] == "running", "it must be able to write its dump"
    return guest_events.take_crashes(run, "web1")


def test_each_dump_and_each_reset_by_the_watchdog_counts_once(run: RunState) -> None:
    with Qmp("./qmp", TIMEOUT) as qmp:
        qmp.execute("system_reset")
        assert qmp.wait("RESET", 1, TIMEOUT) and not guest_events.take_crashes(run, "web1")
    for _ in range(2):
        assert signal(run, DUMP) == {"it has crashed, and writes a dump": 1}
    assert signal(run, WATCHDOG) == {"its watchdog has reset it": 1}
    assert not guest_events.take_crashes(run, "web1")

"""The parser of /proc/drbd."""

from __future__ import annotations

import os

import pytest

from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.kernel import parse

PROC = """\
version: 8.4.11 (api:1/proto:86-101)
srcversion: 637677C4EAFCF5D1D5446B0
 0: cs:Unconfigured
10: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
    ns:0 nr:0 dw:0 dr:0 al:8 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
11: cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   s----F
12: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----
\t[==>...] sync'ed: 12.3% (100/200)K
1000: cs:NewWord ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
"""
IN_SYNC = Drbd("Connected", "Primary", "Secondary", "UpToDate", "UpToDate", frozen=False)


def test_proc_drbd_is_parsed_into_a_state_for_each_device_number() -> None:
    found = parse(PROC)
    assert {minor: str(drbd) for minor, drbd in found.items()} == {
        10: "Connected Primary/Secondary UpToDate/UpToDate r",
        11: "StandAlone Primary/Unknown UpToDate/DUnknown s",
        12: "SyncTarget Secondary/Primary Inconsistent/UpToDate r"}
    assert found[12].connected and not found[11].connected and found[10].even and not found[12].even


def test_disk_in_a_drbd_online_verify_counts_as_connected() -> None:
    """Failovers, migrations and the heartbeat decide as they do without it."""
    for side in ("VerifyS", "VerifyT"):
        line = f"10: cs:{side} ro:Primary/Secondary ds:UpToDate/UpToDate C r-----"
        assert kernel.parse(line) == {10: IN_SYNC}


@pytest.mark.parametrize(("size", "free", "files", "text"), [
    (1024, 4, 60_000, "/var is nearly full"), (1024, 200, 60_000, ""), (1024, 200, 3000, "/var is nearly full"),
    (500_000, 900, 60_000, "/var is nearly full"), (500_000, 5000, 60_000, ""), (1024, 0, 60_000, "/var is full")])
def test_low_space_is_reported_while_there_is_time(
        monkeypatch: pytest.MonkeyPatch, size: int, free: int, files: int, text: str) -> None:
    stat = os.statvfs_result((4096, 1 << 20, size, free, free, 65_536, files, files, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: stat)
    assert kernel.why_unwritable("/var", nearly=True).text == text

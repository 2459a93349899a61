"""What the stand-in's daemon does for each thing that a guest asks of its disk."""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path

import pytest

from tests.lab.container import META
from tests.lab.standin import daemon
from tests.lab.standin.config import Config, Volume
from tests.lab.standin.terms import Options


def calls_for_a_write(folder: Path, resources: int) -> int:
    """The number of Python calls for one write. Unlike time, it does not depend on the machine's load."""
    counted = 0

    def count(_frame: object, event: str, _argument: object) -> None:
        nonlocal counted
        counted += event == "call"

    async def write() -> None:
        node = daemon.Daemon()
        for index in range(resources):
            disk = folder / f"disk{index}"
            disk.write_bytes(bytes(8192))
            disk.with_name(disk.name + ".meta").write_text(json.dumps(META))
            volume = Volume(0, index, str(disk))
            node.up(Config(f"vm{index}", (volume,), "127.0.0.1", "node2", "127.0.0.1", 0, True, Options(), {}, {}))
        device = node.devices["vm0"]
        device.write(0, b"first", lambda _: None)  # which marks its block
        sys.setprofile(count)
        device.write(0, b"x" * 1024, lambda _: None)
        sys.setprofile(None)

    asyncio.run(write())
    return counted


def test_write_to_the_fake_drbd_costs_the_same_however_many_resources_there_are(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the laboratory would make the product look slow with many guests."""
    monkeypatch.setattr(daemon, "FileSystem", lambda *_: None)
    monkeypatch.setattr(daemon, "PROC", tmp_path / "proc")
    monkeypatch.setattr(daemon, "BY_RES", tmp_path / "by-res")
    assert calls_for_a_write(tmp_path, 30) == calls_for_a_write(tmp_path, 1)

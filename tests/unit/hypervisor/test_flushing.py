"""The peer of a DRBD device has flushed once it confirms a write that follows a flush."""

import os
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.hypervisor.flushing import flush_both_copies


def test_flush_is_followed_by_a_completed_write_that_changes_nothing(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk, data, calls = tmp_path / "0", os.urandom(1 << 14), mock.Mock(wraps=os)
    disk.write_bytes(data)
    for name in ("fsync", "pwrite"):
        monkeypatch.setattr(os, name, getattr(calls, name))
    flush_both_copies([str(disk)])
    assert [call[0] for call in calls.mock_calls] == ["fsync", "pwrite", "fsync"] and disk.read_bytes() == data

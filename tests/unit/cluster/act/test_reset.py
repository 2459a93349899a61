"""The reset of a node."""

import sys
from pathlib import Path

import pytest

from kisscluster.base.run import Runner
from kisscluster.cluster.act.reset import reset


def test_node_is_reset_even_if_python_can_no_longer_load_the_subprocess_module(
        monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """kc-fence-peer may wait for hours before it runs its first program. Python cannot load a module by then."""
    monkeypatch.setenv("KC_SYSRQ", str(tmp_path / "sysrq"))
    monkeypatch.setitem(sys.modules, "subprocess", None)
    reset(Runner(dry=False, verbose=False, timeout=10), is_frozen=lambda: True)
    assert (tmp_path / "sysrq").read_text() == "b"


def test_node_is_not_reset_if_its_disk_has_reconnected_while_the_journal_was_synced(
        monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("KC_SYSRQ", str(tmp_path / "sysrq"))
    runner, programs = Runner(dry=False, verbose=False, timeout=10), []
    monkeypatch.setattr(runner, "do", lambda *argv, **_: programs.append(argv[0]))
    reset(runner, is_frozen=lambda: not programs)
    assert programs == ["journalctl"] and not (tmp_path / "sysrq").exists()

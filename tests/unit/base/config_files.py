"""Valid configuration files, for tests that change one thing in them."""

from pathlib import Path

import pytest

from kisscluster.base.config import Config, load
from kisscluster.base.exits import Exit

GOOD = """\
cluster = demo
ping = 192.0.2.1
[nodes]
  [[node1]]
    production = 192.0.2.11
    storage = 10.0.0.1
    fence = "ipmi -o off, node1"
  [[node2]]
    production = 192.0.2.12
    storage = 10.0.0.2
"""
VM = "node = node1\nmemory = 2048\ncpus = 2\nbridge = br0\n"


def load_text(tmp_path: Path, text: str = GOOD) -> Config:
    (tmp_path / "vm").mkdir(exist_ok=True)
    (tmp_path / "kisscluster.conf").write_text(text)
    return load(str(tmp_path / "kisscluster.conf"))


def error_text(raised: object) -> str:
    assert isinstance(raised, pytest.ExceptionInfo)
    assert raised.value.status == Exit.CONFIG
    return str(raised.value)

"""How the demo sets its virtual nodes up."""

import re
from pathlib import Path
from unittest import mock

import pytest

from tests.cli.machine_pair import MachinePair
from tests.demo import real


def test_clocks_of_the_demos_guests_cause_no_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pair, nodes = MachinePair(tmp_path), mock.Mock(slower=1)
    for name in ("setup.write_config", "virtual.mirror", "command_seconds"):
        monkeypatch.setattr(f"tests.demo.real.{name}", mock.Mock(return_value=1))
    real.prepare(nodes)
    zone = re.search(r"zoneinfo/(\S+) /etc/localtime", str(nodes.mock_calls))
    for machine in (pair.one, pair.two):
        machine.zone(zone[1] if zone else "Etc/UTC")
        for vm, keys in real.GUESTS.items():
            machine.add(f"vm/{vm}.conf", f"clock = {keys.get('clock', 'utc')}")
    assert pair.problems("clock") == []

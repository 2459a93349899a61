"""Run only the network tasks of the playbooks."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.lab import history
from tests.lab.control_machine import COLLECTION, DEBIAN_13, ControlMachine
from tests.lab.pair import SWITCH, Pair

NETWORK = {"import_role": {"name": "kisscluster.pair.kisscluster", "tasks_from": "network"}}
MEND = {"import_role": {"name": "kisscluster.pair.upgrade", "tasks_from": "network"}}
UNCHANGED = {"assert": {"that": "ansible_check_mode or kisscluster_files is not changed"}}


class NetworkPlay:
    def __init__(self, pair: Pair, top: Path, nodes: tuple[str, ...] = ("node1",)) -> None:
        self.top, self.nodes = top, nodes
        self.control = ControlMachine(pair, top, {}, nodes=nodes)

    def install(self, mode: str, *options: str, expect: int = 0, seconds: float = 0, program: str = DEBIAN_13,
                **settings: object) -> str:
        """A second run must change nothing. `seconds`: instead of the switch-over's own time limit."""
        defaults = {"kisscluster.pair.network": {"timeout": seconds}} if seconds else {}
        variables = {f"kisscluster_{key}": value for key, value in {"network": mode, **settings}.items()}
        play = {"tasks": [NETWORK, NETWORK, UNCHANGED], "module_defaults": defaults, "vars": variables}
        return self._run(play, [program, *options], expect)

    def install_released(self, mode: str, lan: str, cable: str) -> None:
        """With the collection of 0.4, which needs the cards and the gateway."""
        history.extract("db285af2:ansible", self.top / "released" / COLLECTION)
        variables = {"kisscluster_network": mode, "kisscluster_production_interface": lan,
                     "kisscluster_storage_interface": cable, "kisscluster_gateway": SWITCH}
        self._run({"tasks": [NETWORK], "vars": variables},
                  ["env", f"ANSIBLE_COLLECTIONS_PATH={self.top}/released", DEBIAN_13], 0)

    def mend(self) -> str:
        return self._run({"tasks": [MEND]}, [DEBIAN_13], 0)

    def _run(self, play: Mapping[str, object], words: list[str], expect: int) -> str:
        (self.top / "play.yml").write_text(json.dumps([{"hosts": self.nodes, "gather_facts": False, **play}]))
        inventory: Any = self.control.inventory("")
        for node, variables in inventory["kisscluster"]["hosts"].items():
            variables["kisscluster_missing"] = node not in self.nodes
        (self.top / "pair.yml").write_text(json.dumps(inventory))
        self.control.mitogen = words[0] == DEBIAN_13  # the others also test ssh's own connection
        return self.control.run([*words, "-i", "pair.yml", "play.yml"], expect, 900)

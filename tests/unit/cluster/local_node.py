"""A node whose commands run in the test's process, and that records the order in which they read state files."""

import argparse

import pytest

from kisscluster.base.cli import Call
from kisscluster.base.config import Config, Node, Vm
from kisscluster.base.state import State
from kisscluster.cluster.commands import kc_failover, kc_outdate, kc_promote, kc_quorum
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

NODES = (Node("node1", "192.0.2.11", "10.0.0.1", ""), Node("node2", "192.0.2.12", "10.0.0.2", ""))
CONFIG = Config("", NODES, *NODES, "demo", "192.0.2.1", settle=0.0, failback="manual")
WEB1 = Vm("web1", "node1", 32, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120.0, "ide", "tcg", "", "utc", "")
CONTINUED = "WFConnection Primary/Unknown UpToDate/DUnknown r"


class RecordingState(State):
    """Records what is read and removed, in order."""

    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.did: list[str] = []

    def read(self, name: str) -> str | None:
        self.did.append(f"read {name}")
        return super().read(name)

    def remove(self, name: str) -> bool:
        self.did.append(f"remove {name}")
        return super().remove(name)


def call_for(local: LocalNode, monkeypatch: pytest.MonkeyPatch) -> Call:
    for module in (kc_failover, kc_outdate, kc_promote, kc_quorum):
        monkeypatch.setattr(module, "load_node", lambda _: local)
    monkeypatch.setattr(kc_failover, "known_vms", lambda _: ([WEB1], []))
    monkeypatch.setattr(kc_outdate, "named_vm", lambda *_: WEB1)
    options = argparse.Namespace(dry_run=False, quiet=True, verbose=False, json=False, timeout=1.0, config="",
                                 weigh=False,
                                 run_dir=local.run.root, what_if=None, vm="web1", leave=False)
    call = Call("kc-failover", options)
    call.run, call.state = local.run, local.state
    monkeypatch.setattr(call.runner, "do", lambda *_, **__: (_ for _ in ()).throw(AssertionError("it acts")))
    return call


def set_kernel_state(monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    drbd = Drbd.parse(line)
    assert drbd
    monkeypatch.setattr(kernel, "read", lambda: {"web1": drbd})

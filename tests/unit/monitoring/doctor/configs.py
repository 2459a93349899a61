"""The configuration of a pair and of a guest, for kc-doctor's rules."""

from __future__ import annotations

from typing import Any

from kisscluster.base.config import Config, Node, Vm


def config(fence: str = "", deadtime: float = 3.0) -> Config:
    nodes = Node("node1", "192.0.2.11", "10.0.0.1", fence), Node("node2", "192.0.2.12", "10.0.0.2", fence)
    return Config("/etc/kisscluster/kisscluster.conf", nodes, *nodes, "demo", "192.0.2.1", deadtime=deadtime)


def guest(**changes: Any) -> Vm:
    plain = Vm("web1", "node1", 64, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120, "scsi", "kvm", "", "utc", "")
    return plain._replace(**changes)

"""kc-list and kc-metrics with real QEMUs, taps, heartbeats and ssh."""

from __future__ import annotations

import json

import pytest

from tests.lab import container_root
from tests.lab.container import ContainerPair

pytestmark = pytest.mark.hours
KEY = "/root/.ssh/id_ed25519"


def test_kc_list_shows_load_and_free_memory_of_both_nodes_and_kc_metrics_only_the_local_guest(
        cluster: ContainerPair) -> None:
    cluster.spoiled = True
    make = f"install -d -m 0700 /root/.ssh; test -e {KEY} || ssh-keygen -q -t ed25519 -N '' -f {KEY}; cat {KEY}.pub"
    cluster.write("node2", "/root/.ssh/authorized_keys", cluster.run("node1", make).stdout, 0o600)
    cluster.write("node1", "/root/.ssh/config", "StrictHostKeyChecking accept-new\nLogLevel ERROR\n")
    variables = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
    cluster.write("node2", "/etc/environment", variables)

    def is_complete() -> bool:
        found = json.loads(cluster.run("node1", "kc-list --json").stdout)
        busy = all(vm["disk_rate"] and None not in (vm["cpu_percent"], vm["network_rate"]) for vm in found["vms"])
        return busy and None not in found["memory_left"].values()

    cluster.wait(is_complete, 60, "both guests write, and both nodes have reported their memory")
    metrics = json.loads(cluster.run("node1", "kc-metrics --json").stdout)
    for name in ("cpu_seconds_total", "resident_memory_bytes", "disk_written_bytes_total"):
        assert list(metrics[f"guest_{name}"]) == ["web1"] and metrics[f"guest_{name}"]["web1"] > 0

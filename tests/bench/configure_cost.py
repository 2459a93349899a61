"""The cost of one changed definition, beside that of `ansible all -m ping` with the same inventory."""

from __future__ import annotations

import statistics
from contextlib import closing

from tests.bench.processor_time import processor_seconds
from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.container.preparation import set_up_ssh
from tests.lab import package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

GUESTS, RUNS = (2, 40), 3
PING = "ansible all -i /run/kisscluster/inventory.json -m ping"


def measure() -> tuple[float, float, float]:
    """Medians: the ping, and the change with few and with many guests. All guests run."""
    with closing(ContainerPair(package.deb())) as pair:
        setup.write_config(pair, {}, **setup.SETTINGS)
        set_up_ssh(pair)
        for node in NODES:
            pair.run(node, "rm -f /var/lib/lab-disks/* && systemctl enable --now kisscluster.target")
        # paused, because an emulated guest without a system would keep a processor busy
        pair.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [1M]\nextra: -S\n")
        pings, changes = [], []
        for count in GUESTS:
            for number in range(count):
                pair.write("node1", f"{DEFINITIONS}/vm/vm{number}.yml", f"node: {NODES[number % 2]}\n")
            pair.run("node1", "kc-configure", timeout=900)
            running = f"test $(ls /run/kisscluster/local/running | wc -l) = {count // 2}"
            for node in NODES:
                pair.run(node, f"until {running}; do sleep 1; done", timeout=600)
            found = []
            for run in range(RUNS):
                pair.write("node1", f"{DEFINITIONS}/vm/vm0.yml", f"node: node1\nmemory: {33 + run}\n")
                found.append(processor_seconds(pair, "kc-configure"))
                assert f"memory = {33 + run}\n" in pair.read("node2", "/etc/kisscluster/vm/vm0.conf")
                pings.append(processor_seconds(pair, PING))
            changes.append(statistics.median(found))
        return statistics.median(pings), changes[0], changes[1]

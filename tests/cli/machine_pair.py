"""Two fake nodes with disks, a bridge and a time zone, which a test can make different."""

import json
import shutil
from pathlib import Path

from tests.cli.node import FakeNode, put

DUMP = """\
for vm in web1 web2; do echo "resource $vm { disk { fencing resource-and-stonith; }"
for node in node1 node2; do echo "on $node { volume 0 { disk /dev/$node-vg/$vm; meta-disk internal; } }"; done
echo }; done"""


class Machine(FakeNode):
    def __init__(self, base: Path, name: str) -> None:
        super().__init__(base / name)
        self.name, self.root = name, self.base / "root"
        self.answer("drbdadm", "dump", DUMP)
        self.zone("Europe/Berlin")
        put(self.root / "sys/class/net/br0/mtu", "1500")
        for vm in ("web1", "web2"):
            self.sectors(vm, 512)

    def zone(self, name: str) -> None:
        (self.root / "etc").mkdir(parents=True, exist_ok=True)
        (self.root / "etc/localtime").unlink(missing_ok=True)
        (self.root / "etc/localtime").symlink_to(f"/usr/share/zoneinfo/{name}")

    def sectors(self, vm: str, size: int) -> None:
        put(self.root / f"sys/class/block/dm-{vm[-1]}/queue/logical_block_size", str(size))
        link = self.root / f"dev/{self.name}-vg/{vm}"
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(f"../dm-{vm[-1]}")

    def add(self, file: str, line: str) -> None:
        (self.etc / file).write_text(f"{line}\n{(self.etc / file).read_text()}")


class MachinePair:
    def __init__(self, base: Path) -> None:
        self.one, self.two = Machine(base, "node1"), Machine(base, "node2")

    def problems(self, topic: str) -> list[tuple[str, str]]:
        """What node1 reports after both have been rehearsed."""
        for machine in (self.one, self.two):
            done = machine.call("kc-rehearse", KC_NODE=machine.name)
            assert done.returncode in (0, 1), done.stderr
        shutil.rmtree(self.one.run / "peer/local")
        shutil.copytree(self.two.run / "local", self.one.run / "peer/local")
        self.one.facts({"peer/local/lan": "steady"})
        found = json.loads(self.one.call("kc-status", "--json").stdout)["problems"]
        return [(item["text"], item["command"]) for item in found if item["topic"] == topic]

"""The guest win11, with a volume for UEFI variables, in a LAN with large frames."""

import re

from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

TIMEOUT = 45


def add_guest(pair: ContainerPair, conf: str) -> None:
    disks = {number: f"{container_root.DISKS}/win11.{number}" for number in (0, 100)}
    volumes = [f"volume {number} {{ device minor {20 + number}; disk {disk}; meta-disk internal; }}"
               for number, disk in disks.items()]
    resource = re.sub(r"volume 0 .*", "\n  ".join(volumes), setup.drbd_resource("web1", ""))
    for node in NODES:
        pair.write(node, "/etc/drbd.d/win11.res", re.sub(r":\d+;", ":7799;", resource.replace("web1", "win11")))
        for number, disk in disks.items():
            pair.run(node, f"truncate -s 4M {disk} && drbdadm create-md --force win11/{number}")
        pair.run(node, "drbdadm adjust win11 && ip link set br0 mtu 9000")
    pair.wait(lambda: "Connected" in pair.run("node1", "drbdadm cstate win11").stdout, 10, "it is connected")
    for number in disks:
        pair.run("node1", f"drbdadm new-current-uuid --clear-bitmap win11/{number}")
    for node in NODES:
        pair.write(node, "/etc/kisscluster/vm/win11.conf", conf)
    wait_for_guest(pair, "node1")


def wait_for_guest(pair: ContainerPair, node: str) -> None:
    status = "kc-monitor win11 qmp query-status"
    pair.wait(lambda: '"status": "running"' in pair.run(node, status, check=False).stdout, TIMEOUT, f"win11 on {node}")

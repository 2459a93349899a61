"""Run a command with the rights of a guest's QEMU."""

import shlex
import subprocess

from tests.lab.container import ContainerPair
from tests.lab.pair import PRODUCTION, STORAGE, other


def as_qemu(pair: ContainerPair, node: str, vm: str, command: str) -> subprocess.CompletedProcess[str]:
    """With its user, cgroup and mounts."""
    script = f"""set -e; pid=$(systemctl show -P MainPID kc-vm@{vm})
        echo $$ > "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$pid/cgroup)/cgroup.procs"
        exec nsenter -t $pid -m setpriv $(stat -c '--reuid=%u --regid=%g' /proc/$pid) --groups=kvm \
            sh -c {shlex.quote(f"{command}; true")}"""
    return pair.run(node, script)


def reached(pair: ContainerPair, node: str, vm: str) -> set[str]:
    """To which of the pair's addresses it may send a packet."""
    addresses = {"own": STORAGE[node], "peer": STORAGE[other(node)], "lan": PRODUCTION[other(node)]}
    tries = [f"echo | socat -u - UDP-SENDTO:{address}:9 && echo {name}" for name, address in addresses.items()]
    return set(as_qemu(pair, node, vm, "; ".join(tries)).stdout.split())


EVERYTHING = {"own", "peer", "lan"}

"""Read the kernel's count of carrier losses, which includes the shortest ones."""

import os
from collections.abc import Mapping
from contextlib import suppress

from kisscluster.base.state import system_path
from kisscluster.cluster.heartbeat.ethernet import interfaces
from kisscluster.cluster.observe import kernel


def losses(addresses: Mapping[str, str]) -> dict[str, int]:
    """By network, given this node's address on each. For a bridge, the sum of its ports except the guests'."""
    folder, found = system_path("/sys/class/net"), interfaces()
    out = {}
    for network, address in addresses.items():
        with suppress(OSError, ValueError, KeyError):
            name = found[address]
            ports = [name]
            if os.path.isdir(f"{folder}/{name}/brif"):
                ports = sorted(set(os.listdir(f"{folder}/{name}/brif")) - set(kernel.interfaces_with("tun_flags")))
            out[network] = sum(int(kernel.text_of(f"{folder}/{port}/carrier_down_count")) for port in ports)
    return out

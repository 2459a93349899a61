"""Explain how to install a guest that runs with an empty disk. Only typed commands do this, never a failover."""

import shlex

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.run import run
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

HEAD = 4096  # bytes. Nothing boots without them, and lvcreate zeroes no more
TIMEOUT = 2.0  # seconds: a frozen disk never answers


def _emptiness_test(name: str) -> str:
    """A shell command. It bypasses the page cache, which misses QEMU's writes."""
    disk = shlex.quote(f"{kernel.by_res()}/{name}/0")
    return f"dd if={disk} bs={HEAD} count=1 iflag=direct | cmp -s -n {HEAD} - /dev/zero"


def is_empty(name: str) -> bool:
    """False if the disk cannot be read here."""
    return not run(["sh", "-c", _emptiness_test(name)], TIMEOUT, group=True).status


def iso_of(config: Config, name: str) -> str:
    from kisscluster.base.definition_yaml import read_keys  # slow to import

    keys = read_keys(f"{config.definitions}/defaults.yml") | read_keys(f"{config.definitions}/vm/{name}.yml")
    return str(keys.get("iso") or "")


def _hint(name: str, node: str, iso: str) -> str:
    command = shlex.join(["kc-monitor", name, "boot", iso])
    return f"{name}: its first disk looks empty; to boot a CD, type on {node}: {command}"


def report_empty_disk(call: Call, config: Config, name: str) -> None:
    if not call.dry and is_empty(name):
        call.log(_hint(name, config.me.name, iso_of(config, name) or "FILE.iso"))


def report_empty_disk_on_peer(call: Call, local: LocalNode, name: str) -> None:
    """Only the primary can read the disk. That takes ssh, which is worth its time only for a guest with `iso`."""
    from kisscluster.cluster.peer_ssh import ask_peer  # not for a failover

    iso = "" if call.dry else iso_of(local.config, name)
    if iso and not ask_peer(local, _emptiness_test(name), clock.monotonic() + 2 * TIMEOUT).status:
        call.log(_hint(name, local.config.peer.name, iso))

"""Ansible's control machine: it is plugged into the switch, and reaches both nodes by ssh."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.lab import build, host, package, setup
from tests.lab.pair import NODES, PRODUCTION, STORAGE, SWITCH, Pair

DEBIAN_12, DEBIAN_13 = "/usr/bin/ansible-playbook", "ansible-playbook"  # of the host, and what make deps installs
COLLECTION = "ansible_collections/kisscluster/pair"
# a package source of one package without content
OFFER = """\
rm -rf /etc/apt/sources.list.d /srv/debs && mkdir -p /srv/debs /tmp/kc-lab/DEBIAN && cd /srv/debs &&
lines() {{ printf '%s\\n' "$@"; }} &&
lines 'Package: kc-lab' 'Version: {version}' 'Architecture: all' 'Maintainer: lab' 'Description: lab' > Packages &&
cp Packages /tmp/kc-lab/DEBIAN/control && dpkg-deb -b /tmp/kc-lab kc-lab.deb && set -- $(sha256sum kc-lab.deb) &&
lines 'Filename: ./kc-lab.deb' "Size: $(stat -c %s kc-lab.deb)" "SHA256: $1" >> Packages
"""
SETTINGS: dict[str, object] = {
    "kisscluster_cluster": "lab", "kisscluster_ping": SWITCH, "kisscluster_accel": "tcg", "kisscluster_settle": 3}


def mitogen_environment() -> dict[str, str]:
    """Variables that keep one Python process on each node. A new one for each task takes most of a run's time."""
    venv = Path(host.tool(DEBIAN_13)).parents[1]
    installed = next(venv.glob("lib/*/site-packages/ansible_mitogen"), None)
    if not installed:
        raise host.Unavailable("mitogen is not installed; type: make deps-test")

    def copy(work: Path) -> None:
        """The plugin puts its folder on Python's path. There Debian's Ansible must not find the venv's libraries."""
        for name in ("mitogen", "ansible_mitogen"):
            shutil.copytree(installed.with_name(name), work / name)

    folder = build.cached("mitogen", build.digest((installed.parent / "mitogen/__init__.py").read_bytes()), copy)
    return {"ANSIBLE_STRATEGY": "mitogen_linear", "ANSIBLE_TIMEOUT": "120",
            "ANSIBLE_STRATEGY_PLUGINS": str(folder / "ansible_mitogen/plugins/strategy")}


class ControlMachine:
    """This checkout's collection, an ssh key that both nodes accept, and their inventory.

    `mitogen`: without it, Ansible runs with its defaults.
    """

    def __init__(self, pair: Pair, top: Path, settings: Mapping[str, object], hosts: Mapping[str, object] = {},
                 mitogen: bool = True, nodes: tuple[str, ...] = NODES) -> None:
        self.pair, self.top, self.settings, self.hosts = pair, top, settings, hosts
        self.mitogen = mitogen
        self.key = top / "key"
        (top / "ansible.cfg").write_text("")
        shutil.copytree(build.CHECKOUT / "ansible", top / COLLECTION)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.key], check=True)
        for node in nodes:
            self.authorise_key(node)

    def authorise_key(self, node: str) -> None:
        """Authorise the key on a node."""
        key = self.key.with_suffix(".pub").read_text().strip()
        self.pair.run(node, f"install -d -m 0700 /root/.ssh && umask 077 && echo '{key}' >> /root/.ssh/authorized_keys")
        # so that the playbook does not update the package lists
        self.pair.run(node, "install -d /var/lib/apt/periodic && touch /var/lib/apt/periodic/update-success-stamp")

    def inventory(self, deb: str, nodes: tuple[str, ...] = NODES, **connections: str) -> dict[str, object]:
        """The inventory of these nodes. `connections`: how Ansible reaches a node, if not by ssh."""
        hosts = {node: {"ansible_host": PRODUCTION[node], "ansible_connection": connections.get(node, "ssh"),
                        "ansible_python_interpreter": "/usr/bin/python3", "ansible_user": "root", **self.hosts,
                        "kisscluster_production": PRODUCTION[node], "kisscluster_storage": STORAGE[node]}
                 for node in nodes}
        settings = {**SETTINGS, "kisscluster_deb": deb, **self.settings}
        return {"kisscluster": {"hosts": hosts, "vars": settings}}

    def give_image(self, node: str, path: str, ticks: int = 2) -> None:
        """Put the test guest on a node as a qcow2 image. `ticks`: as for setup.guest."""
        raw, qcow2 = self.top / "guest.raw", self.top / "guest.qcow2"
        raw.write_bytes(setup.guest_disk(1, ticks))
        subprocess.run(["qemu-img", "convert", "-O", "qcow2", "-c", raw, qcow2], check=True)
        text = subprocess.run(["base64", qcow2], check=True, capture_output=True, text=True).stdout
        self.pair.write(node, f"{path}.base64", text)
        self.pair.run(node, f"base64 -d {path}.base64 > {path}")

    def wait_until_healthy(self, seconds: float) -> None:
        """Wait until kc-status reports no problem on either node."""
        def is_healthy(node: str) -> bool:
            return self.pair.run(node, "kc-status -q", timeout=seconds, check=False).returncode == 0

        self.pair.wait(lambda: all(map(is_healthy, NODES)), seconds, "both nodes are healthy")

    def wait_for_writes(self, vm: str, node: str, seconds: float) -> None:
        """Wait until the guest writes on that node."""
        moment = time.monotonic()
        self.pair.wait(lambda: self.pair.dots(vm).after(moment, node), seconds, f"{vm} counts on {node}")

    def offer(self, node: str, version: str) -> None:
        """Make a local source with that version of the dummy package kc-lab the node's only source."""
        self.pair.run(node, OFFER.format(version=version))
        self.pair.write(node, "/etc/apt/sources.list", "deb [trusted=yes] file:/srv/debs ./\n")

    def play(self, *options: str, playbook: str = "install", nodes: tuple[str, ...] = NODES,
             variables: Mapping[str, object] | None = None, expect: int = 0, timeout: float = 2700,
             program: str = DEBIAN_12) -> str:
        """Run a playbook, check its exit status, and return its output."""
        extra = ["-e", json.dumps(variables)] if variables else []
        self._write_inventory(nodes)
        words = [program, "-i", "pair.yml", f"kisscluster.pair.{playbook}", *options, *extra]
        return self.run(words, expect, timeout)

    def type(self, line: str, changes: Mapping[str, object]) -> str:
        """Run a command of the manual beside pair.yml. `changes`: settings that differ from now on."""
        self._write_inventory(NODES, changes)
        return self.run(["sh", "-c", line], 0, 2700)

    def _write_inventory(self, nodes: tuple[str, ...], changes: Mapping[str, object] = {}) -> None:
        inventory: Any = self.inventory(str(package.deb()), nodes)
        inventory["kisscluster"]["vars"].update(changes)
        (self.top / "pair.yml").write_text(json.dumps(inventory))  # which is YAML, too

    def run(self, words: list[str], expect: int, timeout: float) -> str:
        """Run a command in the switch's namespace. All its processes end with it."""
        command = self.pair.net.enter("unshare", "--pid", "--fork", "--kill-child", *words)
        environment = {
            **os.environ, **(mitogen_environment() if self.mitogen else {}), "PATH": host.TOOL_PATH,
            "ANSIBLE_COLLECTIONS_PATH": str(self.top), "HOME": str(self.top),
            "ANSIBLE_CONFIG": str(self.top / "ansible.cfg"), "ANSIBLE_PRIVATE_KEY_FILE": str(self.key),
            "ANSIBLE_HOST_KEY_CHECKING": "0", "ANSIBLE_NOCOLOR": "1", "PYTHONPATH": ""}
        done = subprocess.run(command, env=environment, cwd=self.top, capture_output=True, text=True, timeout=timeout)
        print(done.stdout, done.stderr, file=sys.stderr)
        assert done.returncode == expect, done.stdout[-3000:] + done.stderr[-2000:]
        return done.stdout


def recap(output: str) -> dict[str, dict[str, int]]:
    """The numbers at the end of a run."""
    rows = re.findall(r"^(node\d) +: (.*)$", output, re.M)
    return {node: {key: int(value) for key, value in re.findall(r"(\w+)=(\d+)", row)} for node, row in rows}


def changed(output: str, nodes: tuple[str, ...] = NODES) -> list[int]:
    """Check that no task failed, and return the number of changes on each node."""
    found = recap(output)
    assert set(found) == set(nodes) and not any(row["failed"] + row["unreachable"] for row in found.values())
    return [found[node]["changed"] for node in nodes]

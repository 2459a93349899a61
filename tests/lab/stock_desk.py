"""The machine where Ansible runs: a new Debian 13 on the laboratory's switch, with these sources and an ssh key."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.lab import build, package, stock_image
from tests.lab.control_machine import mitogen_environment
from tests.lab.stock import POOL, StockPair
from tests.lab.stock_image import STORAGE_CARD
from tests.lab.virtual_image import run

SOURCES = "root/kisscluster"
# What a person does at the keyboard: enter the disks and the card, and accept host keys
EDITOR = f'#!/bin/sh\nsed -i -e s,/dev/disk/by-id/EMPTY_DISK,{POOL}, -e s,CARD,{STORAGE_CARD}, "$1"\n'
ACCEPT = "StrictHostKeyChecking accept-new\n"
MOUNTS = "mkdir -p /dev/shm /dev/pts; mount -t tmpfs shm /dev/shm; mount -t devpts pts /dev/pts"


class Desk:
    """It is a folder, and runs at this machine's speed. Both nodes accept its key."""

    def __init__(self, pair: StockPair, tree: Path) -> None:
        self.pair, self.tree = pair, tree
        run("cp", "-a", stock_image.root(13), tree)
        (tree / SOURCES).mkdir()
        names = [file.relative_to(build.CHECKOUT) for file in package.sources()]
        run("env", "-C", build.CHECKOUT, "cp", "-a", "--parents", *names, tree / SOURCES)
        (tree / "etc/apt/sources.list").write_text(stock_image.SOURCES)
        (tree / "etc/ssh/ssh_config.d/lab.conf").write_text(ACCEPT)
        (tree / "usr/local/bin/editor").write_text(EDITOR)
        (tree / "usr/local/bin/editor").chmod(0o755)
        self.environment = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8",
                            **self._add_mitogen()}
        self.type("apt-get update; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
        for node in pair.nodes:
            pair.write(node, "/root/.ssh/authorized_keys", (tree / "root/.ssh/id_ed25519.pub").read_text(), 0o600)

    def _add_mitogen(self) -> dict[str, str]:
        environment = mitogen_environment()
        for name in ("mitogen", "ansible_mitogen"):
            shutil.copytree(Path(environment["ANSIBLE_STRATEGY_PLUGINS"]).parents[2] / name, self.tree / "opt" / name)
        return environment | {"ANSIBLE_STRATEGY_PLUGINS": "/opt/ansible_mitogen/plugins/strategy"}

    def type(self, lines: str, keys: str = "", timeout: float = 3600) -> str:
        """Run commands in the folder of the sources, and return their output. `keys`: their input."""
        command = self.pair.net.enter("unshare", "--mount", "--pid", "--fork", "--kill-child", f"--root={self.tree}",
                                      f"--wd=/{SOURCES}", "--mount-proc", "bash", "-ec", f"{MOUNTS}\n{lines}")
        log = self.tree.with_name("desk.log")
        with log.open("w") as out:
            done = subprocess.run(command, input=keys.encode(), stdout=out, stderr=out, env=self.environment,
                                  timeout=timeout * self.pair.slowdown)
        assert done.returncode == 0, f"{lines}: exit {done.returncode}: {log.read_text()[-5000:]}"
        return log.read_text()

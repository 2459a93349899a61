"""A Debian mirror on the laboratory's switch, with only the packages that the manual and the playbooks install."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from tests.lab import build, isolate, stock_image
from tests.lab.net import Net
from tests.lab.pair import wait
from tests.lab.virtual_image import run

ROLE = yaml.safe_load((build.CHECKOUT / "ansible/roles/kisscluster/vars/main.yml").read_text())
ON_NODES = [*ROLE["kisscluster_packages"], "python3-apt", "python3-configobj", "python3-icmplib", "systemd-timesyncd"]
# A pattern may match nothing, as this one does on Debian 12
OTHERS = ("make debhelper dh-python python3-setuptools cloud-image-utils bridge-utils ifenslave vlan ethtool "
          "'?exact-name(python3-virt-firmware)'")


def packages(release: int) -> Path:
    """A flat repository."""
    command = f"apt-get update; apt-get install -dy --no-install-recommends {' '.join(ON_NODES)} {OTHERS}"

    def make(work: Path) -> None:
        tree = work / "root"
        stock_image.copy_root(release, tree)
        stock_image.inside(tree, command)
        for deb in tree.glob("var/cache/apt/archives/*.deb"):
            deb.rename(work / deb.name.replace("%", "_"))
        shutil.rmtree(tree)
        (work / "Packages").write_bytes(run("env", "-C", work, "dpkg-scanpackages", "."))

    return build.cached(f"stock-{release}-mirror", build.digest(str(stock_image.root(release)), command), make)


def serve(lan: Net, port: int, log: Path, *command: str) -> subprocess.Popen[bytes]:
    """Start a server on the switch, and wait until it listens."""
    with log.open("wb") as out:
        server = isolate.spawn(lan.enter(*command), out)
    wait(lambda: run(*lan.enter("ss", "-Hltn", f"sport = {port}")), 30, f"a server on port {port}")
    return server


def serve_folder(lan: Net, port: int, log: Path, folder: Path) -> subprocess.Popen[bytes]:
    """Serve files by http."""
    return serve(lan, port, log, sys.executable, "-I", "-m", "http.server", "--directory", str(folder), str(port))

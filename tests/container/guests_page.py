"""The code blocks of docs/guests.md, and its guest with cloud-init."""

import re
import subprocess
from pathlib import Path

from tests.container.definitions import DEFINITIONS
from tests.lab import build, cloud_guest, container_root
from tests.lab.container import ContainerPair

IMAGES = "/srv/images"
DEFAULTS = f"pool: {container_root.DISKS}\nbridge: br0\nmemory: 512\ncpus: 1\naccel: tcg\n"
BOOT = 600  # seconds until a guest with cloud-init accepts ssh, under tcg on a busy machine
SHOP = "192.0.2.30"
# An administrator's key, because a guest does not get the nodes' own. Neither YAML nor Ansible may read its comment.
KEY, COMMENT = "/root/desk", "desk: {{ it }} #1"
ADD_KEY = f"ssh-keygen -q -t ed25519 -N '' -C '{COMMENT}' -f {KEY} && cat {KEY}.pub >> /root/.ssh/authorized_keys"
PAGE = (build.CHECKOUT / "docs/guests.md").read_text()


def blocks(section: str) -> list[str]:
    """The code blocks of a section, without their indentation."""
    text = PAGE.split(f"# {section}\n")[1]
    text = re.split(r"^#+ ", text, maxsplit=1, flags=re.M)[0]
    return [re.sub(r"^ {4}", "", block, flags=re.M) for block in re.findall(r"(?:^ {4}.*\n|^\n(?= {4}))+", text, re.M)]


def ssh_lines(pair: ContainerPair, address: str, command: str) -> list[str]:
    """Run a command in the guest by ssh, and return its lines."""
    return pair.run("node1", f"ssh -i {KEY} debian@{address} '{command}'", timeout=BOOT).stdout.splitlines()


def wait_for_ssh(pair: ContainerPair, address: str) -> None:
    login = f"ssh -i {KEY} -o ConnectTimeout=5 debian@{address} true"
    pair.wait(lambda: not pair.run("node1", login, timeout=60, check=False).returncode, BOOT, f"{address} accepts ssh")


def start_cloud_guest(pair: ContainerPair, size: str = "", image: Path | None = None) -> None:
    """Follow the page until ssh works. `size` replaces that of the first disk."""
    (definition,) = blocks("With cloud-init")
    images = pair.nodes["node1"].root / IMAGES.lstrip("/")
    images.mkdir(parents=True, exist_ok=True)
    image = image or cloud_guest.disk()
    qcow2 = images / re.findall(r"/srv/images/([\w.-]*qcow2)", definition)[0]
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", image, qcow2], check=True)
    pair.run("node1", ADD_KEY)
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    pair.write("node1", f"{DEFINITIONS}/vm/shop.yml", definition.replace("20G", size) if size else definition)
    pair.run("node1", "kc-configure", timeout=300)
    wait_for_ssh(pair, SHOP)

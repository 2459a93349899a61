"""A node's facts for a new guest's cloud-init disk, and the command that writes it."""

import glob
import os
import re
import shutil

from kisscluster.base import definition_yaml
from kisscluster.base.config import Config
from kisscluster.base.definition_yaml import read_text
from kisscluster.base.permissions import is_public
from kisscluster.base.state import system_path
from kisscluster.configure.decide.cloud_init import AUTHORIZED_KEYS, public_key
from kisscluster.configure.decide.facts import Image, Node

OVERHEAD = 512 << 10  # bytes beside the user data; the file system takes 360 KiB
MAX_USER_DATA = 256 << 10
# With systemd-resolved, the first names only the node itself
RESOLVERS = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")
HEADER = re.compile(r"(?is)\s*+(#cloud-(config|boothook)|#!|#include|## template: jinja|.{,4000}MIME-Version:)")
USER_KEYS = ("ssh_authorized_keys", "ssh-authorized-keys", "ssh_import_id", "ssh-import-id")
# Arguments: the device and the file of user data. The planner adds the meta-data and the network configuration.
WRITE = """
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
printf '#cloud-config\\n{}\\n' > user
printf %s "$3" > meta
printf %s "$4" > network
cloud-localds ${4:+--network-config=network} seed "${2:-user}" meta
dd if=seed of="$1" bs=1M conv=nocreat,notrunc,fsync status=none
"""


def add_facts(node: Node, config: Config) -> None:
    node.authorized_keys = _keys(system_path(AUTHORIZED_KEYS))
    node.own_keys = [key for file in glob.glob(system_path("/root/.ssh/*.pub")) if _is_own(file) for key in _keys(file)]
    resolvers = "\n".join(read_text(system_path(file)) for file in RESOLVERS)
    node.name_servers = list(dict.fromkeys(re.findall(r"^nameserver[ \t]+(\S+)", resolvers, re.M)))
    node.lan_addresses = [config.ping, *(one.production for one in config.nodes)]


def _keys(file: str) -> list[str]:
    return list(filter(public_key, read_text(file).splitlines()))


def _is_own(file: str) -> bool:
    """An administrator's public key may have been copied here, but not the private one."""
    return os.path.exists(file.removesuffix(".pub"))


def examine(node: str, user_data: str, device: str, has_keys: bool) -> Image:
    if not shutil.which("cloud-localds"):
        return Image(f"key cloud_init: cloud-localds is missing on {node}: apt install cloud-image-utils")
    if user_data and (why := _user_data_error(node, user_data, has_keys)):
        return Image(f"key cloud_init.user_data, value {user_data!r}: {why}")
    size = OVERHEAD + (os.path.getsize(user_data) if user_data else 0)
    command = ["sh", "-ec", WRITE, "cloud_init", device, user_data]
    return Image("", size, [(command, size)], public=bool(user_data) and is_public(user_data))


def _user_data_error(node: str, file: str, has_keys: bool) -> str:
    """cloud-init ignores a file that it cannot read, and only the guest's log would show that."""
    if not os.path.isfile(file):
        return f"no such file on {node}, its home node"
    if os.path.getsize(file) > MAX_USER_DATA:
        return f"expected at most {MAX_USER_DATA >> 10} KiB"
    try:
        with open(file, encoding="utf-8") as stream:
            text = stream.read()
    except OSError as error:
        return str(error)
    except UnicodeDecodeError:
        return "expected UTF-8"
    if text.startswith("\ufeff"):
        return "expected UTF-8 without a byte order mark"
    if not HEADER.match(text):
        return "expected a first line such as #cloud-config or #!/bin/sh"
    return _cloud_config_error(text, has_keys) if text.split()[0].lower() == "#cloud-config" else ""


def _cloud_config_error(text: str, has_keys: bool) -> str:
    """Only what can lock the administrator out is checked."""
    try:
        keys = definition_yaml.parse(text)[0]
    except ValueError as error:  # its message may quote a password
        places = dict.fromkeys(re.findall(r"line \d+(?:, column \d+| (?:has|needs) [^;]+)", str(error)))
        return "; see ".join(["expected YAML with lines `key: value`", *places])
    if "network" in keys:
        return "cloud-init ignores the key network in user data: remove it, and use cloud_init.address"
    if not isinstance(keys.get("ssh_authorized_keys", []), list):
        return "key ssh_authorized_keys: expected a list"
    users = keys.get("users", "default")
    has_default_user = keys.get("user") or re.search(r"\bdefault\b", str(users))
    if has_keys and not has_default_user and not _lists_keys(users):
        expected = "`default` among its users, a user with ssh_authorized_keys, or ssh_keys: [] in cloud_init"
        return f"no user would get an ssh key: expected {expected}"
    return ""


def _lists_keys(users: object) -> bool:
    return isinstance(users, list) and any(
        user.get(key) for user in users if isinstance(user, dict) for key in USER_KEYS
    )

"""Save the screen and the console output of a boot test on both nodes."""

import os
import shlex
from base64 import b64encode
from contextlib import suppress

from kisscluster.backup.verify import boot_verdict
from kisscluster.base import clock
from kisscluster.base.atomic_write import replace
from kisscluster.base.state_names import Var
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import PEER_TIMEOUT, ask_peer
from kisscluster.hypervisor.screenshot import Picture


def save(local: LocalNode, name: str, good: bool, console: str, screen: Picture | None) -> str:
    """Save good and failed boots under different names. Return the path of the most useful file, or ""."""
    folder = local.state.path(Var.SCREEN)
    os.makedirs(folder, 0o700, exist_ok=True)
    file = f"{folder}/{name}{'' if good else '.bad'}"
    text = boot_verdict.last_lines(console)
    png = screen.png() if screen and not screen.is_blank else b""
    files = {f"{file}.txt": text.encode("ascii", "replace"), f"{file}.png": png}
    for path, data in files.items():
        if data:
            replace(path, data)
        else:
            with suppress(FileNotFoundError):
                os.unlink(path)
    if state_files.node_facts(local).alive:
        _copy_to_peer(local, folder, files)
    if png:
        return f"{file}.png"
    return f"{file}.txt" if text else ""


def _copy_to_peer(local: LocalNode, folder: str, files: dict[str, bytes]) -> None:
    """Copy the files to the peer, which may be the node that notifies or survives."""
    lines = [f"umask 077; mkdir -p {shlex.quote(folder)}"]
    for path, data in files.items():
        file, new = shlex.quote(path), shlex.quote(f"{path}.new")
        write = f"base64 -d > {new} << . && mv {new} {file} || rm -f {new}\n{b64encode(data).decode()}\n."
        lines.append(write if data else f"rm -f {file}")
    ask_peer(local, "sh", clock.monotonic() + PEER_TIMEOUT, "\n".join([*lines, ""]))

"""A node's settings, networks and definitions as one archive. It is for a person: a restore never unpacks it."""

import glob
import io
import os
import re
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.backup.masking import HIDDEN, masked
from kisscluster.backup.store.restic import PASSWORD
from kisscluster.base import clock
from kisscluster.base.config import CLUSTER, Config
from kisscluster.base.config_text import as_text
from kisscluster.base.run import run
from kisscluster.base.state import system_path

MAX_SIZE = 64 << 20  # bytes of all files
TIMEOUT = 60.0
AS_COMMENT = "%n# %h %ai %an: %s"  # masked() knows comments
NETWORK_FILES = ("network/interfaces", "network/interfaces.d/*", "systemd/network/*")  # below /etc
DEFINITION = re.compile(r"(defaults|numbers|vm/[^/]+)\.yml")
Files = Iterator[tuple[str, bytes | None]]  # None: it is left out


def pack(config: Config, encrypted: bool) -> bytes:
    out, room, left_out = io.BytesIO(), MAX_SIZE, []
    with tarfile.open(fileobj=out, mode="w:gz") as archive:

        def add(name: str, data: bytes) -> None:
            about = tarfile.TarInfo(name)
            about.size, about.mode, about.mtime = len(data), 0o600, int(clock.wall())
            archive.addfile(about, io.BytesIO(data))

        for part in (_networks(encrypted), _settings(config, encrypted), _history(config.definitions, encrypted)):
            for name, data in part:
                if data is None or len(data) > room:
                    left_out.append(name)
                else:
                    room -= len(data)
                    add(name, data)
        add("left-out.txt", os.fsencode("".join(f"{name}\n" for name in left_out)))
    return out.getvalue()


def _read(path: str) -> bytes | None:
    with suppress(OSError):
        if os.path.isfile(path) and os.path.getsize(path) <= MAX_SIZE:
            with open(path, "rb") as stream:
                return stream.read()
    return None


def _networks(encrypted: bool) -> Files:
    """The files may hold keys, but the kernel's view shows none."""
    views = (run(["ip", "-details", what], TIMEOUT).stdout for what in ("address", "route"))
    yield "networks.txt", "\n".join(views).encode()
    for pattern in NETWORK_FILES:
        for name in sorted(glob.glob(pattern, root_dir=system_path("/etc"))):
            yield f"etc/{name}", _read(system_path(f"/etc/{name}")) if encrypted else None


def _settings(config: Config, encrypted: bool) -> Files:
    """Any hook may hold a password. No store gets the heartbeat's secret, or its own password."""
    folder = os.path.dirname(config.file)
    for name in sorted(glob.glob("**", root_dir=folder, recursive=True)):
        path, data = f"{folder}/{name}", None
        if os.path.isdir(path):
            continue
        if encrypted and path != config.secret and name != PASSWORD:
            data = _read(path)
        elif path == config.file:
            data = public_settings(config).encode()
        elif DEFINITION.fullmatch(name.removeprefix("definitions/")) or re.fullmatch(r"vm/[^/]+\.conf", name):
            data = masked(as_text(text)).encode() if (text := _read(path)) is not None else None
        yield f"etc/kisscluster/{name}", data


def public_settings(config: Config) -> str:
    """kisscluster.conf without its comments and commands."""
    values = {key: value for key in CLUSTER if (value := getattr(config, key)) not in ("", (), None)}
    lines = [f"{key} = {', '.join(value) if isinstance(value, tuple) else value}" for key, value in values.items()]
    lines.append("[nodes]")
    for node in config.nodes:
        lines += [f"  [[{node.name}]]", f"    production = {node.production}", f"    storage = {node.storage}"]
        lines += [f"    # {key} = {HIDDEN}" for key in ("fence", "power_on") if getattr(node, key)]
    return masked("".join(f"{line}\n" for line in lines))


def _history(folder: str, encrypted: bool) -> Files:
    """A history that may hold a password is saved as text, in which that can be hidden."""
    if not os.path.isdir(f"{folder}/.git"):
        return
    git = ["git", "-C", folder]
    if not encrypted:
        names = run([*git, "log", "-m", "--format=", "--name-only"], TIMEOUT).stdout.split()
        log = run(
            [*git, "log", "-m", "--patch", f"--format={AS_COMMENT}", "--", "defaults.yml", "numbers.yml", "vm/*.yml"],
            TIMEOUT,
        )
        is_plain = all(map(DEFINITION.fullmatch, names)) and "\nBinary files" not in log.stdout
        messages = re.sub(r"(?m)^", "# ", run([*git, "log", "--format=%B"], TIMEOUT).stdout)
        if log.status or not is_plain or masked(messages) != messages or masked(log.stdout) != log.stdout:
            yield "definitions.log", None if log.status else masked(log.stdout).encode()
            return
    with tempfile.TemporaryDirectory() as scratch:
        run([*git, "bundle", "create", f"{scratch}/bundle", "HEAD"], TIMEOUT)
        yield "definitions.bundle", _read(f"{scratch}/bundle")

"""A node's settings, networks and definitions as one archive. It is for a person: a restore never unpacks it."""

import glob
import io
import os
import re
import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import suppress

from kisscluster.backup.masking import HIDDEN, masked
from kisscluster.backup.store.restic import PASSWORD
from kisscluster.base import clock
from kisscluster.base.config import CLUSTER, Config
from kisscluster.base.config_parser import stated
from kisscluster.base.config_text import as_text
from kisscluster.base.definition_yaml import only_values
from kisscluster.base.run import run
from kisscluster.base.state import system_path

MAX_SIZE = 64 << 20  # bytes of all files
TIMEOUT = 60.0
NETWORK_FILES = ("network/interfaces", "network/interfaces.d/*", "systemd/network/*")  # below /etc
DEFINITION = re.compile(r"definitions/(defaults|numbers|vm/[^/]+)\.yml")
GUEST = re.compile(r"vm/[^/]+\.conf")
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
    """No store gets the heartbeat's secret, or its own password."""
    folder = os.path.dirname(config.file)
    for name in sorted(glob.glob("**", root_dir=folder, recursive=True)):
        path = f"{folder}/{name}"
        if os.path.isdir(path):
            continue
        data = None if path == config.secret or name == PASSWORD else _read(path)
        if data is not None and not encrypted:
            text = _public_settings(config) if path == config.file else _public(name, as_text(data))
            data = text.encode() or None
        yield f"etc/kisscluster/{name}", data


def _public(name: str, text: str) -> str:
    """A guest's values. Any comment and any other file may hold a password."""
    if DEFINITION.fullmatch(name):
        return only_values(text, masked)
    return _lines(stated(text)) if GUEST.fullmatch(name) else ""


def _public_settings(config: Config) -> str:
    """kisscluster.conf without its comments and commands."""
    lines = ["[nodes]"]
    for node in config.nodes:
        lines += [f"  [[{node.name}]]", f"    production = {node.production}", f"    storage = {node.storage}"]
        lines += [f"    # {key} = {HIDDEN}" for key in ("fence", "power_on") if getattr(node, key)]
    return _lines({key: getattr(config, key) for key in CLUSTER}) + "".join(f"{line}\n" for line in lines)


def _lines(values: Mapping[str, object]) -> str:
    texts = {key: value for key, value in values.items() if value not in ("", (), None)}
    texts |= {key: ", ".join(value) for key, value in texts.items() if isinstance(value, list | tuple)}
    return "".join(f"{key} = {masked(str(text))}\n" for key, text in texts.items())


def _history(folder: str, encrypted: bool) -> Files:
    """It has every comment that was ever written."""
    if not os.path.isdir(f"{folder}/.git"):
        return
    with tempfile.TemporaryDirectory() as scratch:
        if encrypted:
            run(["git", "-C", folder, "bundle", "create", f"{scratch}/bundle", "HEAD"], TIMEOUT)
        yield "definitions.bundle", _read(f"{scratch}/bundle")

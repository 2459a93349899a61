"""Runs as root inside a laboratory node, and prints what an ordinary user and each QEMU's user can reach there.

Root lists the files, sockets and processes, so a folder that cannot be listed hides nothing. A child then becomes each
user, and tries them. For a QEMU it joins the namespaces and the cgroup, but gets no seccomp filter.

    reach.py before    note the files and sockets that Debian and the laboratory have; they are never tried
    reach.py try       stdin has a word that marks the guests' data and the passwords, and the pair's TCP addresses
"""

import ctypes
import json
import multiprocessing
import os
import socket
import stat
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

BEFORE = Path("/root/reach.json")
SKIPPED = {"/proc", "/sys", "/usr", "/lab", "/run/host", "/dev/pts", "/var/lib/dpkg"}
NOBODY, LARGEST = 65534, 1 << 20


def names(top: str = "/") -> Iterator[str]:
    """All files, devices and sockets. An abstract socket begins with @."""
    for folder, folders, files in os.walk(top):
        folders[:] = [name for name in folders if os.path.join(folder, name) not in SKIPPED]
        yield from (path for name in files if not os.path.islink(path := os.path.join(folder, name)))
    for line in Path("/proc/net/unix").read_text().splitlines():
        if line.split()[-1].startswith("@"):
            yield line.split()[-1]


def processes(file: str) -> Iterator[tuple[Path, bytes]]:
    """Each process that lets us read this file of it, with the content."""
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if int(folder.name) not in (os.getpid(), os.getppid()):
                yield folder, (folder / file).read_bytes()


def become(process: Path | None) -> None:
    user, group, groups = NOBODY, NOBODY, []
    if process:
        status = {line.split()[0]: line.split()[1:] for line in (process / "status").read_text().splitlines()}
        user, group, groups = int(status["Uid:"][0]), int(status["Gid:"][0]), list(map(int, status["Groups:"]))
        cgroup = (process / "cgroup").read_text().rpartition("0::")[2].strip()
        Path(f"/sys/fs/cgroup{cgroup}/cgroup.procs").write_text("0")
        for fd in [os.open(process / "ns" / kind, os.O_RDONLY) for kind in ("net", "ipc", "mnt")]:
            assert ctypes.CDLL(None).setns(fd, 0) == 0
    os.setgroups(groups)
    os.setgid(group)
    os.setuid(user)


def access(path: str, mark: bytes) -> str:
    """`connects`, `writes`, `reads`, or `reads text` for text without the mark. Raises OSError if it is closed."""
    mode = stat.S_IFSOCK if path.startswith("@") else os.stat(path).st_mode
    if stat.S_ISSOCK(mode):
        with socket.socket(socket.AF_UNIX) as client, suppress(BlockingIOError):  # it serves another client
            client.setblocking(False)
            client.connect(f"\0{path[1:]}" if path.startswith("@") else path)
        return "connects"
    if os.access(path, os.W_OK):
        return "writes"
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as stream:
        data = stream.read(LARGEST) if stat.S_ISREG(mode) else b"\0"
    return "reads" if mark in data or b"\0" in data or "\ufffd" in data.decode(errors="replace") else "reads text"


def connects(address: str) -> str:
    host, port = address.split(":")
    with suppress(OSError), socket.create_connection((host, int(port)), 0.5):
        return f"connects {address}"
    return ""


def reached(process: Path | None, paths: list[str], mark: bytes, addresses: list[str]) -> list[str]:
    become(process)
    out = []
    for path in paths:
        with suppress(OSError):
            if not path.endswith(f"/user-{os.getuid()}.journal"):  # its own messages, if it has printed any
                out.append(f"{access(path, mark)} {path}")
    with ThreadPoolExecutor(len(addresses)) as pool:  # a filter drops packets, so each try may take its whole time
        out += filter(None, pool.map(connects, addresses))
    out += [f"reads the command line {line!r}" for _, line in processes("cmdline") if mark in line]
    # the same permission opens a process's memory, and its files without a name
    unit = Path("/proc/self/cgroup").read_bytes().splitlines()[-1]  # the line of cgroup v2
    own = {folder for folder, text in processes("cgroup") if unit in text.splitlines()}
    out += [f"reads the process {folder.name}" for folder, text in processes("environ") if text and folder not in own]
    if not process:
        units = subprocess.check_output(["systemctl", "show", "kc-*"])
        out += [f"reads the property {line!r}" for line in units.splitlines() if mark in line]
    return out


def main(mark: str, *addresses: str) -> None:
    found = set(names())
    users: dict[str, Path | None] = {"nobody": None}
    for folder, line in processes("cmdline"):
        with suppress(OSError):
            unit = (folder / "cgroup").read_text().strip().rpartition("/")[2]
            if line.startswith(b"qemu-system") and unit.startswith(("kc-vm@", "kc-prove")):
                users[unit.removeprefix("kc-vm@").partition(".")[0]] = folder
                found |= {name.removeprefix(f"{folder}/root") for name in names(f"{folder}/root/run/kisscluster")}
    paths, out = sorted(found - set(json.loads(BEFORE.read_text()))), {}
    for name, process in users.items():
        with multiprocessing.get_context("fork").Pool(1) as child:
            out[name] = child.apply(reached, (process, paths, mark.encode(), list(addresses)))
    print(json.dumps(out))


if __name__ == "__main__":
    if sys.argv[1] == "before":
        BEFORE.write_text(json.dumps([name for name in names() if "/kisscluster/" not in name]))
    else:
        main(*sys.stdin.read().split())

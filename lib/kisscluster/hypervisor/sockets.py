"""Connect to QEMU's sockets, and find out which process is already attached."""

import os
import re
import socket
import struct
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import run

POLL_INTERVAL = 0.1
CREDENTIALS = struct.Struct("iII")  # pid, uid, gid
ROW = re.compile(r"(\S+) (\d+)\s+\S+ (\d+)(?:\s+users:\(\((.*)\)\))?")


class Row(NamedTuple):
    """A line of `ss -xpnH`: one end of a connection."""

    path: str
    inode: int
    peer: int
    users: str


def listener_of(connection: socket.socket) -> tuple[int, int]:
    """The process and the user at the other end."""
    pid, user, _ = CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))
    return pid, user


def connect(client: socket.socket, path: str) -> None:
    """QEMU owns the folder, and could lead us to another guest. So follow no link, and accept only that owner."""
    fd = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        client.connect(f"/proc/self/fd/{fd}")
    finally:
        os.close(fd)
    user, owner = listener_of(client)[1], os.stat(os.path.dirname(path)).st_uid
    if user != owner:
        raise ConnectionError(0, f"user {user} answers: expected user {owner}, who owns the folder")


def open_connection(path: str, timeout: float) -> socket.socket:
    """Raises Failure PERMISSION, or UNAVAILABLE if nothing listens."""
    out = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    out.settimeout(timeout)
    try:
        connect(out, path)
    except OSError as error:
        out.close()
        denied = isinstance(error, PermissionError)
        status, hint = (Exit.PERMISSION, ": are you root?") if denied else (Exit.UNAVAILABLE, "")
        raise Failure(status, f"{path}: {error.strerror or error}{hint}") from None
    return out


def _rows() -> list[Row]:
    found = (ROW.search(line) for line in run(["ss", "-xpnH"], 5.0).stdout.splitlines())
    return [Row(row[1], int(row[2]), int(row[3]), row[4] or "") for row in found if row]


def _describe_process(users: str) -> str:
    """Describe the process in `"socat",pid=12,fd=3`, with its terminal."""
    found = re.search(r'"([^"]*)",pid=([0-9]+)', users)
    if not found:
        return "another process"
    try:
        terminal = os.readlink(f"/proc/{found[2]}/fd/0")
    except OSError:
        terminal = ""
    return f"{found[1]}, process {found[2]}" + (f" on {terminal}" if terminal.startswith("/dev/") else "")


def attached(path: str) -> str:
    """Describe the process that holds the socket's only connection, or return ""."""
    rows = _rows()
    ends = {row.inode: row for row in rows}
    # A connection that waits in the backlog has no inode on QEMU's side.
    taken = [row for row in rows if row.path == path and row.inode and row.peer]
    if not taken:
        return ""
    client = ends.get(taken[0].peer)
    return _describe_process(client.users if client else "")


def accepted(connection: socket.socket, path: str, timeout: float) -> None:
    """Wait until QEMU accepts the connection. A second client gets no reply (docs/dev/platform.md, "Sockets").

    Raises Failure UNAVAILABLE. attached() shows whether another client is the cause.
    """
    mine = os.fstat(connection.fileno()).st_ino
    end = clock.monotonic() + timeout
    while not any(row.inode == mine and row.peer for row in _rows()):
        if clock.monotonic() > end:
            raise Failure(Exit.UNAVAILABLE, f"{path}: QEMU does not answer")
        clock.sleep(POLL_INTERVAL)

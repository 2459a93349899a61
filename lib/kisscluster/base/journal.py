"""Non-blocking logging. The journal can hang, for example on a dead disk, while a guest's writes wait for us."""

import os
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from socket import socket as Socket

WARNING, NOTICE, DEBUG = 4, 5, 7
# With these lines, the journal shows every program of a failover. kc-log has better ones, and leaves them out.
PEER_SILENT, PROMOTED, STARTING_QEMU = "the peer is silent", "its disk is now primary", "starting its QEMU"
# Keys. One may end a journal line or a guest's pending reason, so that no program depends on the words before it
FROZEN, ALONE = "frozen", "alone"  # a guest's writes wait for DRBD's handler; they continue without the other copy
TURN, MEMORY = "turn", "memory"  # what a start waits for
AGAIN = "again"  # a start was requested before, and the reason is not its cause
KEYS = (FROZEN, ALONE, TURN, MEMORY, AGAIN)
DAEMON = 3 << 3  # syslog(3)
OWN_UNIT = "JOURNAL_AS"  # only our units set this variable, and no program that we run inherits it


def with_key(text: str, key: str) -> str:
    return f"{text} [{key}]" if key else text


def split_key(line: str) -> tuple[str, str]:
    """Return the text and the key. A line without a known key is kept whole."""
    key = next((key for key in KEYS if line.endswith(f" [{key}]")), "")
    return line.removesuffix(with_key("", key)), key


def _connect(path: str, is_stream: bool) -> "Socket":
    import socket  # slow to import, and most typed commands do not log here

    kind = socket.SOCK_STREAM if is_stream else socket.SOCK_DGRAM
    out = socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
    out.connect(f"{os.environ.get('KC_ROOT', '')}{path}")
    return out


def _stream(identifier: str, unit: str = "") -> "Socket":
    """Like sd_journal_stream_fd(3). The kernel buffers the data until the journal reads it."""
    out = _connect("/run/systemd/journal/stdout", is_stream=True)
    out.send(f"{identifier}\n{unit}\n{NOTICE}\n1\n0\n0\n0\n".encode())
    return out


def redirect_stderr() -> None:
    """Connect stderr to the journal if the unit sets `JOURNAL_AS=IDENTIFIER UNIT`.

    With StandardError=journal, systemd would wait for the journal before starting us
    (docs/dev/platform.md, "A journal that hangs"). A stderr that a drop-in has redirected is left alone.
    """
    identifier, _, unit = os.environ.get(OWN_UNIT, "").partition(" ")
    if not identifier or os.fstat(2).st_rdev != os.stat(os.devnull).st_rdev:
        return
    with suppress(OSError), _stream(identifier, unit) as stream:
        os.dup2(stream.fileno(), 2)
    stderr = os.fstat(2)
    os.environ["JOURNAL_STREAM"] = f"{stderr.st_dev}:{stderr.st_ino}"


def log(identifier: str, line: str, level: int) -> None:
    """Log one line from a process that has no unit of its own."""
    try:
        with _connect("/dev/log", is_stream=False) as out:
            out.send(f"<{DAEMON | level}>{identifier}: {line}".encode(errors="replace"))
    except OSError:  # the datagram queue is short
        with suppress(OSError), _stream(identifier) as out:
            out.send(f"<{level}>{line}\n".encode(errors="replace"))

"""The sockets of kc-snapshot@VM.service: a guest that starts or moves has to notify its snapshot."""

import socket
from contextlib import suppress

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock, Run
from kisscluster.base.systemd import unit, wait_for
from kisscluster.hypervisor import qemu

REQUEST_TIMEOUT = 3.0  # seconds
ATTACH, KEEP, FLUSH, SEAL, END = "attach", "keep", "flush", "seal", "end"
STOP_TIMEOUT = 15.0  # seconds


def control_socket(call: Call, name: str) -> str:
    return call.run.path(Run.SNAPSHOT_SOCKET.of(name))


def data_socket(call: Call, name: str) -> str:
    """The socket to which the guest's QEMU sends the blocks that it overwrites."""
    return f"{qemu.folder(call.run.root, name)}/{qemu.SNAPSHOT_SOCKET}"


def ask(path: str, request: str, seconds: float = REQUEST_TIMEOUT) -> None:
    """Send a request to the snapshot service. Raises Failure with its reason if it refuses."""
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(seconds)
        try:
            client.connect(path)
            client.sendall(request.encode() + b"\n")
            reply = b""
            while not reply.endswith(b"\n"):
                if not (more := client.recv(4096)):
                    raise ConnectionResetError(0, "it has ended")
                reply += more
        except OSError as error:
            raise Failure(Exit.UNAVAILABLE, f"{path}: {error.strerror or error}") from None
    if why := reply.decode("ascii", "replace").strip():
        raise Failure(Exit.NO, why)


def end(call: Call, name: str, why: str) -> None:
    """End the snapshot. Call this before removing the block filter from a guest that keeps running."""
    with suppress(Failure):
        ask(control_socket(call, name), f"{END} {why}")
    wait_for(call.runner, "stop", unit("snapshot", name), STOP_TIMEOUT)
    if call.run.locked(Lock.SNAPSHOT.of(name)):
        raise Failure(Exit.AGAIN, f"{name}: its snapshot service does not stop")

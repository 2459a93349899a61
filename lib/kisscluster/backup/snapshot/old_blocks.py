"""Save the blocks that a guest overwrites after its snapshot, outside QEMU, which may be restarted at any time.

QEMU's filter sends each block here before it changes, and waits for the reply. Only the first version of a block
counts: a restarted QEMU sends newer ones. After any error the snapshot is void, this process exits, and the guest
continues. The files have no names, so their space is freed when they are closed.

QEMU does not report when it stops sending. It stops after an error of ours, which we know of; when the disk is
unreadable, and then DRBD has frozen it; and when the filter is removed, which closes the connection before QEMU exits.
"""

import errno
import os
import select
import shutil
import socket
import struct
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress

from kisscluster.backup.store import nbd
from kisscluster.base import clock
from kisscluster.base.atomic_write import replace
from kisscluster.base.cli import error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.scratch import leaves_room
from kisscluster.base.state import State

BLOCK_SIZE = 1 << 16  # bytes; the unit of QEMU's filter
ZEROES = bytes(BLOCK_SIZE)
WRITE_TIMEOUT = 5.0  # seconds that a write of the guest may wait for us
EXIT_TIMEOUT = 5.0  # seconds between the end of a connection and the exit of its QEMU
SETTLE_TIMEOUT = 1.5  # seconds for the last writes of a QEMU that has exited
POLL_INTERVAL = 0.5
RESERVE = 1 << 30  # bytes that stay free
MAX_REQUEST = 1 << 26  # bytes; QEMU sends at most half of that


class Disk:
    """The saved blocks of one disk: a sparse file with each block at its original offset."""

    def __init__(self, device: str, folder: str) -> None:
        self.device, self.number = device, os.path.basename(device)
        self.size = self.device_size()
        self.fd = os.open(folder, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
        os.ftruncate(self.fd, self.size)
        self.known = bytearray(-(-self.size // BLOCK_SIZE))

    def device_size(self) -> int:
        """Raises OSError on a secondary, which cannot be opened."""
        with open(self.device, "rb") as stream:
            return stream.seek(0, os.SEEK_END)

    def put(self, offset: int, data: bytearray) -> None:
        """Save whole blocks. A block of zeroes takes no space."""
        end = offset + len(data)
        begins_at_block = offset % BLOCK_SIZE == 0
        ends_at_block = end % BLOCK_SIZE == 0 or end == self.size
        if not (begins_at_block and ends_at_block) or end > self.size:
            raise OSError(errno.EINVAL, f"QEMU sent {len(data)} bytes at {offset}")
        for start in range(0, len(data), BLOCK_SIZE):
            number, block = (offset + start) // BLOCK_SIZE, data[start : start + BLOCK_SIZE]
            if not self.known[number]:
                if block != ZEROES[: len(block)]:
                    self._write(block, offset + start)
                self.known[number] = 1

    def _write(self, block: bytearray, offset: int) -> None:
        fits = leaves_room(os.fstatvfs(self.fd), RESERVE, len(block))
        if not fits or os.pwrite(self.fd, block, offset) != len(block):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def used_bytes(self) -> int:
        return os.fstat(self.fd).st_blocks * 512

    def sync(self, folder: str) -> None:
        """Do every step that needs disk space: flush the blocks and write their map."""
        os.fsync(self.fd)
        replace(f"{folder}/{self.number}.pieces", bytes(self.known), synced=True)

    def link(self, folder: str, where: int) -> None:
        """Give the file its name. That works only once: the kernel cannot link a file that has lost its last name."""
        # plain link(2) would link the symbolic link in /proc itself
        os.link(f"/proc/self/fd/{self.fd}", f"{folder}/{self.number}", src_dir_fd=where, follow_symlinks=True)


class BlockServer:
    """The NBD server. `written` returns each disk's write counter, or raises Failure if that is unreliable."""

    def __init__(self, path: str, places: Sequence[Disk | None], written: Callable[[], list[int]]) -> None:
        self.exports = {str(place): disk for place, disk in enumerate(places) if disk}
        self.disks, self.places, self.written = list(self.exports.values()), len(places), written
        self.error = ""  # why the snapshot is void
        self.listener = nbd.listener(path)
        self.clients: set[socket.socket] = set()
        self.busy: dict[socket.socket, float] = {}  # when each pending write began
        self.qemu, self.pid = -1, 0  # pidfd and pid of the sender
        self.closed_at = 0.0  # when its first connection closed
        self.final_counts: list[int] | None = None  # the write counters when it exited
        self.expecting = False  # a new QEMU is about to connect

    def fail(self, error: str) -> None:
        self.error = self.error or error

    def poll(self, seconds: float, also: socket.socket) -> bool:
        """Wait for events for at most `seconds`. Return whether `also` is readable."""
        files = [self.listener, also, *([self.qemu] if self.qemu >= 0 else [])]
        ready, _, _ = select.select(files, [], [], seconds)
        try:
            self._check(self.qemu in ready)
            if self.listener in ready:
                self._accept()
        except (Failure, OSError) as failure:
            self.fail(error_text(failure))
        return also in ready

    def _accept(self) -> None:
        client, _ = self.listener.accept()
        pid = struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
        if self.qemu < 0:
            self.qemu, self.pid = os.pidfd_open(pid), pid
        if pid != self.pid:
            client.close()
            return
        self.expecting, self.final_counts = False, None
        self.clients.add(client)
        threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _check(self, ended: bool) -> None:
        """Void the snapshot if a write may have bypassed us, or waits too long."""
        now = clock.monotonic()
        if any(now - since > WRITE_TIMEOUT for since in list(self.busy.values())):
            self.fail(f"a write to the snapshot's disk took longer than {WRITE_TIMEOUT:g} s")
        if ended and self.clients:
            return  # its last blocks are still being saved
        if ended:
            os.close(self.qemu)
            self.qemu, self.closed_at, self.final_counts = -1, 0.0, self.written()
        elif self.qemu >= 0 and self.closed_at and now - self.closed_at > EXIT_TIMEOUT:
            self.fail("its QEMU stopped saving overwritten data")
        elif self.final_counts is not None and self.written() != self.final_counts:
            self.fail("its disks were written while the guest was not running here")

    def settle(self) -> None:
        end = clock.monotonic() + SETTLE_TIMEOUT
        while self.final_counts is None and self.qemu >= 0 and not self.error and clock.monotonic() < end:
            ready, _, _ = select.select([self.qemu], [], [], POLL_INTERVAL)
            self._check(bool(ready))

    def excuse(self, rewrite: Callable[[], None]) -> None:
        """After QEMU's end, run a write that changes no data. Any earlier write still voids the snapshot."""
        self.settle()
        self._check(False)
        rewrite()
        if self.final_counts is not None:
            self.final_counts = self.written()

    def _serve(self, client: socket.socket) -> None:
        try:
            name = nbd.handshake(client, lambda name: self.exports[name].size)
            while request := nbd.read_request(client):
                if request.length > MAX_REQUEST:
                    raise ValueError(f"{request.length} bytes in one request")
                error = 0
                if request.kind in (nbd.WRITE, nbd.ZEROES):
                    size = request.length
                    data = nbd.receive(client, size) if request.kind == nbd.WRITE else bytearray(size)
                    error = self._store(client, self.exports[name], request.offset, data)
                nbd.answer(client, request, error)
        except ConnectionError:
            pass  # a closed connection is handled by _check()
        except (OSError, ValueError, KeyError, MemoryError) as error:
            self.fail(f"a block could not be saved: {error!r}")  # at once: QEMU keeps writing, and may exit any moment
        finally:
            self.closed_at = self.closed_at or clock.monotonic()
            self.clients.discard(client)
            client.close()

    def _store(self, client: socket.socket, disk: Disk, offset: int, data: bytearray) -> int:
        if self.error:
            return errno.EIO
        self.busy[client] = clock.monotonic()
        try:
            disk.put(offset, data)
        except OSError as error:
            self.fail(error.strerror or str(error))
            return error.errno or errno.EIO
        finally:
            del self.busy[client]
        return 0

    def check_sizes(self) -> None:
        """A write beyond the end of our export would crash QEMU."""
        if any(disk.device_size() != disk.size for disk in self.disks):
            self.fail("one of its disks has changed size")

    def may_attach(self, disks: int) -> None:
        """Raise Failure if a new QEMU with this number of disks must start without the filter."""
        self.settle()
        if self.expecting or self.final_counts is None:
            self.fail("a QEMU did not start with it" if self.expecting else "its previous QEMU has not exited")
        if disks != self.places:
            self.fail(f"it had {self.places} disks, and now {disks}")
        self.check_sizes()
        if self.error:
            raise Failure(Exit.NO, self.error)
        self.expecting = True

    def seal(self, folder: str, extra_volumes: dict[int, bytes]) -> None:
        """Turn the snapshot into a folder that survives this process and a power loss."""
        self.settle()
        self.check_sizes()
        if self.error or self.final_counts is None:
            raise Failure(Exit.NO, self.error or "its QEMU has not exited")
        part = f"{folder}.part"
        for old in (part, folder):
            shutil.rmtree(old, ignore_errors=True)
        os.mkdir(part, 0o700)
        try:
            for disk in self.disks:
                disk.sync(part)
            for number, data in extra_volumes.items():
                replace(f"{part}/{number}", data, synced=True)
        except OSError as error:  # for example a full disk; the seal can be retried
            shutil.rmtree(part, ignore_errors=True)
            raise Failure(Exit.UNAVAILABLE, f"{os.path.dirname(folder)}: {error.strerror}") from None
        where = os.open(part, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            for disk in self.disks:
                disk.link(part, where)
        finally:
            os.close(where)
        State.sync(part)
        os.rename(part, folder)
        State.sync(os.path.dirname(folder))

    def close(self) -> None:
        """Release the guest's pending writes, even if our threads hang."""
        self.listener.close()
        for client in list(self.clients):
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

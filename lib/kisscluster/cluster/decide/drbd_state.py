"""The state of a DRBD resource, in the notation of /proc/drbd: `Connected Primary/Secondary UpToDate/UpToDate r`."""

from functools import lru_cache
from typing import NamedTuple

# In the kernel's order (docs/dev/drbd.md, "/proc/drbd"). Connected and all later states have a connection.
CONNECTIONS = (
    "Unconfigured StandAlone Disconnecting Unconnected Timeout BrokenPipe NetworkFailure ProtocolError TearDown "
    "WFConnection WFReportParams Connected StartingSyncS StartingSyncT WFBitMapS WFBitMapT WFSyncUUID "
    "SyncSource SyncTarget VerifyS VerifyT PausedSyncS PausedSyncT Ahead Behind"
).split()
ROLES = ("Primary", "Secondary", "Unknown")
DISKS = "Diskless Attaching Failed Negotiating Inconsistent Outdated DUnknown Consistent UpToDate".split()
FAILED_DISK = ("Diskless", "Failed")
GOOD_DISK = ("UpToDate", "Consistent")
JUST_CREATED = 4  # the identifier of a volume that has never held data (docs/dev/drbd.md, "Identifiers")


class Drbd(NamedTuple):
    """One resource as one node's kernel sees it."""

    connection: str
    role: str
    peer_role: str
    disk: str
    peer_disk: str
    frozen: bool
    # Of several volumes; a state file, and so the peer's report, lacks them.
    # Only the name is quoted: NamedTuple compiles a quoted type, and the first compile() slows each command's start.
    parts: tuple["Drbd", ...] = ()

    @classmethod
    @lru_cache(maxsize=4096)  # the same few lines are parsed for every guest twice a second
    def parse(cls, line: str | None) -> "Drbd | None":
        """Parse the line of a state file. Return None if it is not a valid state."""
        try:
            connection, roles, disks, flag = (line or "").split(" ")
            (role, peer_role), (disk, peer_disk) = roles.split("/"), disks.split("/")
        except ValueError:
            return None
        known = connection in CONNECTIONS and {role, peer_role} <= set(ROLES) and {disk, peer_disk} <= set(DISKS)
        if not known or flag not in ("r", "s"):
            return None
        # The kernel keeps the flag after a demotion, but a secondary has no writes that could wait
        return cls(connection, role, peer_role, disk, peer_disk, flag == "s" and role == "Primary")

    @classmethod
    def worst(cls, volumes: "list[Drbd]") -> "Drbd":
        """Combine the volumes of a resource: the worst value of each field counts."""
        if len(volumes) == 1:
            return volumes[0]
        disconnected = [v.connection for v in volumes if not v.connected]
        connected = [v.connection for v in volumes if v.connected]
        return cls(
            min(disconnected, key=CONNECTIONS.index) if disconnected else max(connected, key=CONNECTIONS.index),
            min((v.role for v in volumes), key=ROLES.index),
            min((v.peer_role for v in volumes), key=ROLES.index),
            min((v.disk for v in volumes), key=DISKS.index),
            min((v.peer_disk for v in volumes), key=DISKS.index),
            any(v.frozen for v in volumes),
            tuple(volumes),
        )

    def __str__(self) -> str:
        flag = "s" if self.frozen else "r"
        return f"{self.connection} {self.role}/{self.peer_role} {self.disk}/{self.peer_disk} {flag}"

    @property
    def volumes(self) -> "tuple[Drbd, ...]":
        return self.parts or (self,)

    @property
    def has_several_volumes(self) -> bool:
        return len(self.volumes) > 1

    @property
    def partly_primary(self) -> bool:
        """drbdadm has stopped between two volumes, or one was added. It counts as primary, but no guest can start."""
        return self.primary and not all(volume.primary for volume in self.volumes)

    @property
    def is_detached(self) -> bool:
        return all(volume.disk in FAILED_DISK for volume in self.volumes)

    @property
    def partly_failed(self) -> bool:
        return self.disk in FAILED_DISK and not self.is_detached

    @property
    def partly_good(self) -> bool:
        return self.disk not in GOOD_DISK and any(volume.disk in GOOD_DISK for volume in self.volumes)

    @property
    def connected(self) -> bool:
        return CONNECTIONS.index(self.connection) >= CONNECTIONS.index("Connected")

    @property
    def primary(self) -> bool:
        return self.role == "Primary"

    @property
    def even(self) -> bool:
        """Connected UpToDate/UpToDate: both copies are the same and good."""
        return self.connection == "Connected" and self.disk == self.peer_disk == "UpToDate"

    @property
    def has_met(self) -> bool:
        """DRBD has compared the copies, and knows which one is newer."""
        return self.connected and self.disk not in FAILED_DISK and self.peer_disk not in FAILED_DISK

    @property
    def uses_peers_copy(self) -> bool:
        """All volumes have failed here or were detached, and the connected peer has them all."""
        return self.connected and self.is_detached and self.peer_disk == "UpToDate"

    @property
    def serves_peer(self) -> bool:
        """The connected peer's disk has failed, and this copy is whole."""
        return self.connected and self.disk == "UpToDate" and self.peer_disk in FAILED_DISK

    @property
    def waiting(self) -> bool:
        """Primary, disconnected, and frozen until the fence handler answers."""
        return self.primary and not self.connected and self.frozen

    @property
    def writable(self) -> bool:
        return self.primary and not self.frozen

    @property
    def running_alone(self) -> bool:
        return self.writable and not self.connected

    @property
    def only_copy(self) -> bool:
        """The guest's writes reach only this disk: the peer is disconnected, or its disk has failed."""
        in_use = "Primary" in (self.role, self.peer_role)
        return self.running_alone or (self.serves_peer and in_use)


def was_cut_in_resync(generation: str) -> bool:
    """True if a detached volume was last receiving a resync. `generation` is its line of `drbdadm get-gi`.

    When a connection ends, DRBD flushes the disk and clears the flag `connected` (docs/dev/drbd.md, "Identifiers").
    """
    match generation.split(":"):
        case [current, _, _, _, consistent, _, _, connected, *_]:
            return current != f"{JUST_CREATED:016X}" and consistent == "0" and connected == "1"
    return False

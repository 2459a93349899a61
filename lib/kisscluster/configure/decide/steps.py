"""What the planner gives: steps, each for one guest on one node. configure/act.py takes them."""

from dataclasses import dataclass, field

from kisscluster.configure.decide.facts import Volume

RENAMED = "renamed"  # the text of the flag `stopped` after a rename


def note(guest: str, volume: int | None = None) -> str:
    """The name in Node.unfinished of a guest's Attach, or of a volume's Grow."""
    return guest if volume is None else f"{guest}:{volume}"


@dataclass(kw_only=True)
class Step:
    guest: str = ""
    node: str = ""
    words: str = ""  # for the guest's line in the output


@dataclass
class Mark(Step):
    """Create or remove a state file, so that it survives a power loss."""

    name: str
    present: bool
    text: str = ""


@dataclass
class MoveMark(Step):
    old: str
    new: str


@dataclass
class HoldDown(Step):
    """Set the flag `unfinished`, so that neither node starts the guest while their volumes differ or are filled."""

    fills: list[int] = field(default_factory=list)


@dataclass
class KeepStopped(Step):
    """Set the flag `stopped` for a guest's new name. Its text outlasts an interrupted rename."""


@dataclass
class MoveSettings(Step):
    """Give a renamed guest's unit the settings of the old one."""

    old: str


@dataclass
class ClearFlag(Step):
    name: str


@dataclass
class Demote(Step):
    """Make the disk secondary that an interrupted copy has left primary."""


@dataclass
class Release(Step):
    """Remove a guest configuration and its DRBD resource. `save`: keep a copy of the resource's file."""

    name: str
    save: bool = False


@dataclass
class Zeroing(Step):
    """A step that can take hours. It pauses after its caller's `seconds`, and is taken again as `begun`."""

    path: str
    size: int  # of the whole disk
    begun: bool = False  # its logical volume exists
    seconds: float | None = field(default=None, kw_only=True)


@dataclass
class CreateDisk(Zeroing):
    overwritten: int = 0  # bytes at its beginning that an image or a resync fills


@dataclass
class PrepareSpace(Zeroing):
    """Zero the space that a disk is to gain."""


@dataclass
class ForgetUnzeroed(Step):
    """The beginning of the disk is filled, or DRBD fills it before anybody can read it."""

    path: str


@dataclass
class EnlargeDisk(Step):
    path: str
    size: int


@dataclass
class RemoveDisk(Step):
    path: str


@dataclass
class Attach(Step):
    """Write the resource if `text` is given, create the meta-data of `new`, and bring all volumes up."""

    text: str
    new: list[Volume]
    blank: list[int]  # new on both nodes
    reconnect: bool  # DRBD learns of a further or removed volume only when it connects


@dataclass
class Mirror(Step):
    """Wait for the connection, and declare both copies of the `blank` volumes equal, which spares their resync."""

    blank: list[int]


@dataclass
class FirstCopy(Step):
    """Make new disks usable while the peer is not installed."""


@dataclass
class Grow(Step):
    """Make DRBD and a running guest use the enlarged disks. The primary does it, or else the `home` node."""

    volume: int
    size: int
    home: bool


@dataclass
class NoteEqual(Step):
    """Both copies of a volume are equal from byte `start` on. So a difference there is damage, and no old data."""

    volume: int
    start: int


@dataclass
class CopyPiece(Step):
    argv: list[str]
    size: int
    done: int  # bytes of all images after this piece
    total: int
    added: int = 0  # the number of its disk, if the guest exists already


@dataclass
class Permit(Step):
    """Forget that an earlier guest of this name was stopped, or has failed."""


@dataclass
class Define(Step):
    """Write the guest configuration. The cluster starts a new guest as soon as this file exists."""

    text: str


@dataclass
class AwaitStart(Step):
    iso: str  # to boot from


@dataclass
class Plan:
    """A round begins when both nodes have ended the one before. After a failure, a guest's later steps are left out."""

    rounds: list[list[Step]] = field(default_factory=list)
    numbers: str = ""  # the new text of numbers.yml, if it changes
    announcements: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)  # files
    renamed: dict[str, str] = field(default_factory=dict)  # the old file of each renamed guest, by its new file
    old_names: list[str] = field(default_factory=list)  # of the guests whose file was probably renamed without `was`
    done: bool = True  # false if an error concerns all guests

"""What other tools and the Ansible collection may import: the checks of an image, and the commands that copy it."""

from kisscluster.images.copying import FEW_WAITS, pieces, zeroing_pieces
from kisscluster.images.facts import examine, layers
from kisscluster.images.formats import read_layout
from kisscluster.images.layout import QCOW2, RAW, SECTOR, Content, Flaw
from kisscluster.images.rules import DAMAGED_BACKUP, backup_refusal, max_file_size, raw_device, refusal
from kisscluster.images.source import File, Kind, Request, Source

__all__ = [
    "DAMAGED_BACKUP",
    "FEW_WAITS",
    "QCOW2",
    "RAW",
    "SECTOR",
    "Content",
    "File",
    "Flaw",
    "Kind",
    "Request",
    "Source",
    "backup_refusal",
    "examine",
    "layers",
    "max_file_size",
    "pieces",
    "raw_device",
    "read_layout",
    "refusal",
    "zeroing_pieces",
]

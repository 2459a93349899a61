"""What other tools and the Ansible collection may import: the checks of an image, and the commands that copy it."""

from kisscluster.images.copying import pieces
from kisscluster.images.facts import examine
from kisscluster.images.formats import read_layout
from kisscluster.images.layout import QCOW2, RAW, SECTOR, Content
from kisscluster.images.rules import DAMAGED_BACKUP, backup_refusal, max_file_size, refusal
from kisscluster.images.source import Request, Source

__all__ = [
    "DAMAGED_BACKUP",
    "QCOW2",
    "RAW",
    "SECTOR",
    "Content",
    "Request",
    "Source",
    "backup_refusal",
    "examine",
    "max_file_size",
    "pieces",
    "read_layout",
    "refusal",
]

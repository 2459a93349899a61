"""The folder in which a job keeps a guest's data for a while."""

import argparse
import os
from contextlib import suppress

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import state_folder
from kisscluster.base.state_names import Var
from kisscluster.cluster.observe import encryption


class Unprotected(Failure):
    """The folder would hold an encrypted guest's data in plain text. No backup is at fault."""


def scratch_option(parser: argparse.ArgumentParser, purpose: str) -> None:
    text = f"folder for {purpose} (default /var/lib/kisscluster/scratch)"
    parser.add_argument("--scratch", default="", metavar="FOLDER", help=text)


def usable_folder(typed: str) -> str:
    """Return the folder of --scratch, or else the node's own. Call it only once the job needs one: it may refuse."""
    if typed:
        return typed
    folder = f"{state_folder()}/{Var.SCRATCH}"
    if encryption.has_encrypted_guests() and not encryption.is_protected(folder):
        advice = "mount an encrypted volume there: see /usr/share/doc/kisscluster/encryption.md"
        raise Unprotected(Exit.CONFIG, f"this node has encrypted disks, but {folder} is not on one: {advice}")
    with suppress(FileExistsError):
        os.mkdir(folder)
        os.chmod(folder, 0o755)  # whatever the umask is: the QEMU of a boot test must pass
    return folder

"""kc-restore: list the backups, restore one guest, or bring all guests back."""

import argparse

from kisscluster.backup.chosen_disks import volume_number
from kisscluster.backup.pair.find_pair import awaited_member
from kisscluster.backup.pair.restore_all import restore_all
from kisscluster.backup.restore import START_TIMEOUT, Restore, restore, start
from kisscluster.backup.scratch_folder import scratch_option
from kisscluster.backup.store.find_backup import find_backup
from kisscluster.backup.store.listing import list_backups
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import vm_names
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import fail_by_signals
from kisscluster.cluster.arguments import load_node


def arguments(parser: argparse.ArgumentParser) -> None:
    what = "a guest, the name of a backup in the store, or [HOST:]PATH of a backup's folder or archive"
    parser.add_argument("backup", metavar="BACKUP", nargs="?", help=f"{what}; without it, list the backups")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--all", action="store_true", help="bring back all guests of a lost pair; BACKUP: its store")
    which.add_argument("--as", dest="name", metavar="NAME", help="restore as a new guest, and leave it stopped")
    text = "restore only this disk, or firmware or tpm; may be repeated"
    parser.add_argument("--disk", action="append", default=[], type=volume_number, metavar="N", help=text)
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.add_argument("--any-hardware", action="store_true", help="restore even if the guest's hardware has changed")
    parser.add_argument("--fetch", action="store_true", help="unpack an archive before the guest is stopped")
    scratch_option(parser, "--fetch, and for an archive's qcow2 images")


def work(call: Call) -> int:
    call.progress("reading the list of backups")
    local = load_node(call)
    call.runner.timeout = START_TIMEOUT
    if call.options.all and call.options.disk:
        raise Failure(Exit.USAGE, "--disk: expected the backup of one existing guest, not --all")
    if call.options.all:
        fail_by_signals()
        return restore_all(call, local)
    if call.options.backup is None:
        if call.options.name or call.options.yes or call.options.disk:
            raise Failure(Exit.USAGE, "expected a backup; kc-restore alone lists them")
        return list_backups(call, local)
    chosen = find_backup(local, call.options.backup, call.options.scratch)
    fail_by_signals()
    try:
        job = Restore(call, local, chosen)
        if not job.is_clone and job.name not in vm_names(local.config):
            job.member = awaited_member(local, job.saved.uuid)
        restore(job)
    finally:
        chosen.source.close()
    return start(job)


DANGER = (
    "it shuts an existing guest down, or cuts its power after its stop_timeout, and overwrites its disks. "
    "What was written since the backup is lost."
)
main = Command("kc-restore", "Restore a guest from a backup.", work, arguments, timeout=86400, danger=DANGER)

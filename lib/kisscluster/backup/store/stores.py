"""The value of the key `backup` becomes a store. Only this module knows the kinds."""

import os

from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.restic import PASSWORD, MayExpire
from kisscluster.backup.store.restic_store import PREFIX, ResticStore
from kisscluster.backup.store.ssh_store import SshStore
from kisscluster.base.cli import error_text
from kisscluster.base.config import Config
from kisscluster.base.exits import Failure


def open_store(config: Config, text: str, may_expire: MayExpire | None = None) -> Store:
    host, colon, folder = text.partition(":")
    if text.startswith("/") or not colon:
        return FolderStore(text)
    if not text.startswith(PREFIX):
        misspelt = text.lower().startswith(PREFIX)
        return SshStore(host, folder, f"; if you mean a restic repository, write {PREFIX}{folder}" if misspelt else "")
    if _is_host_named_restic(config, text):
        advice = f"; if you mean a restic repository, put its password into {os.path.dirname(config.file)}/{PASSWORD}"
        return SshStore(host, folder, advice)
    return ResticStore(text, os.path.dirname(config.file), may_expire)


def _is_host_named_restic(config: Config, text: str) -> bool:
    """Up to release 0.3, restic:/FOLDER meant an ssh store. It still does on a node that has nothing of restic."""
    folder = text.removeprefix(PREFIX)
    signs = (f"{os.path.dirname(config.file)}/{PASSWORD}", f"{folder}/config")
    return folder.startswith("/") and not any(map(os.path.lexists, signs))


def is_repository(config: Config, text: str) -> bool:
    """Whether the backups in that store have no path of their own."""
    return isinstance(open_store(config, text), ResticStore)


def unusable(config: Config, text: str, timeout: float = COMMAND_TIMEOUT, writing: bool = False) -> str:
    """Return why this node cannot use the store, or "". Only `writing` may write to it."""
    try:
        store = open_store(config, text)
        if writing:
            store.try_writing(timeout)
        else:
            store.check(timeout)
    except (Failure, OSError) as failure:
        return error_text(failure)
    return ""


def exposed_secrets(config: Config, text: str) -> list[str]:
    files = filter(os.path.exists, open_store(config, text).secrets())
    return [file for file in files if os.stat(file).st_mode & 0o077]

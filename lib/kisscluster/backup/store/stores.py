"""The value of the key `backup` becomes a store. Only this module knows the kinds."""

from kisscluster.backup.store.folder_store import FolderStore
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.ssh_store import SshStore
from kisscluster.base.cli import error_text
from kisscluster.base.config import Config
from kisscluster.base.exits import Failure


def open_store(config: Config, text: str) -> Store:
    host, colon, folder = text.partition(":")
    if text.startswith("/") or not colon:
        return FolderStore(text)
    return SshStore(host, folder)


def unusable(config: Config, text: str, timeout: float = COMMAND_TIMEOUT) -> str:
    """Return why this node cannot use the store, or "". Nothing is written to it."""
    try:
        open_store(config, text).check(timeout)
    except (Failure, OSError) as failure:
        return error_text(failure)
    return ""

"""The identifier of this pair in the labels of its backups. It outlives the secret, the name and either machine."""

import hashlib
import os
import re
from contextlib import suppress

from kisscluster.backup.store.label import PAIR
from kisscluster.base.cli import Call
from kisscluster.base.config import Config, vm_names
from kisscluster.base.config_text import contents
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Flags, Past, Var
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, read_flag


def _secret(config: Config) -> bytes:
    with suppress(FileNotFoundError, PermissionError):
        return contents(config.secret).strip()
    return b""


def _stored(local: LocalNode) -> str:
    text = read_flag(local, Flags.PAIR).text
    return text if re.fullmatch(PAIR, text) else ""


def _is_new(local: LocalNode) -> bool:
    """No backup can have this pair's identifier yet."""
    has_saved = local.state.has(Var.PAIR_SAVED) or local.state.names(Var.PAST.folder(Past.BACKUP))
    return not (vm_names(local.config) or has_saved)


def pair_id(local: LocalNode) -> str:
    """A new pair draws it, as it may have a lost pair's name and secret. Any other derives it until it is stored."""
    if stored := _stored(local):
        return stored
    seed = os.urandom(16) if _is_new(local) else _secret(local.config)
    return f"{local.config.cluster[:30]}.{hashlib.sha256(b'backup ' + seed).hexdigest()[:8]}"


def store_pair_id(call: Call, local: LocalNode) -> None:
    """A new machine must first hear whether its peer has one. If both nodes draw at once, the higher flag wins."""
    if call.dry or _stored(local) or not _secret(local.config):
        return
    node = state_files.node_facts(local)
    if node.conflict and _is_new(local):  # the peer may have guests, and backups
        return
    if (node.alive or node.missing) and not (node.stale or node.links.starting):
        with suppress(OSError, Failure):  # a full disk has its own alarm, and must not prevent a backup
            set_flag(call, local, Flags.PAIR, True, pair_id(local))

"""The identifier of this pair in the labels of its backups. It outlives the secret, the name and either machine."""

import hashlib
import re
from contextlib import suppress

from kisscluster.backup.store.label import PAIR
from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.config_text import contents
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Flags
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


def pair_id(local: LocalNode) -> str:
    """Until it is stored, it follows from the name and the secret. So both nodes agree, also with release 0.5."""
    config = local.config
    return _stored(local) or f"{config.cluster[:30]}.{hashlib.sha256(b'backup ' + _secret(config)).hexdigest()[:8]}"


def store_pair_id(call: Call, local: LocalNode) -> None:
    """A new machine must first hear whether its peer has one."""
    if call.dry or _stored(local) or not _secret(local.config):
        return
    node = state_files.node_facts(local)
    if (node.alive or node.missing) and not (node.stale or node.links.starting):
        with suppress(OSError, Failure):  # a full disk has its own alarm, and must not prevent a backup
            set_flag(call, local, Flags.PAIR, True, pair_id(local))

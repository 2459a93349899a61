"""Find the files that differ between the nodes. While any do, each node publishes its files' digests and mtimes."""

import os
import zlib
from contextlib import suppress

from kisscluster.base.config import vm_names
from kisscluster.base.config_text import contents
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder, Whose
from kisscluster.cluster.observe.state_files import LocalNode

CONFIG, RESOURCES = "config", "resources"  # the topics
FOLDERS = {CONFIG: Run.CONF_FILE, RESOURCES: Run.RES_FILE}
PAIR = "all"  # stands for kisscluster.conf; no guest can have this name


def resources_differ(local: LocalNode) -> bool:
    """Do the nodes' DRBD resource files differ? False until both nodes have checked theirs."""
    mine, theirs = (local.run.read(Run.RESOURCES.at(whose)) for whose in Whose)
    return bool(mine and theirs and mine != theirs)


def path_of(local: LocalNode, topic: str, name: str) -> str:
    if topic == RESOURCES:
        return f"{system_path('/etc/drbd.d')}/{name}.res"
    return local.config.file if name == PAIR else f"{local.config.vm_folder}/{name}.conf"


def own_files(local: LocalNode, topic: str) -> dict[str, str]:
    """Return "DIGEST MTIME" for each existing file."""
    out = {}
    names = vm_names(local.config)
    if topic == CONFIG:
        names = [PAIR, *names]
    for name in names:
        path = path_of(local, topic, name)
        with suppress(OSError):
            out[name] = f"{zlib.crc32(contents(path)):08x} {int(os.stat(path).st_mtime)}"
    return out


def facts_to_publish(local: LocalNode, digest: str) -> dict[RunFolder, dict[str, str]]:
    """Return the facts to publish, by folder. The folders are empty while the nodes' files agree."""
    theirs = local.run.read(Run.CONFIG.peer)
    differs = {CONFIG: bool(theirs) and theirs != digest, RESOURCES: resources_differ(local)}
    files = {folder: own_files(local, topic) if differs[topic] else {} for topic, folder in FOLDERS.items()}
    vms, work = files[FOLDERS[CONFIG]].keys() - {PAIR}, local.config.definitions
    return files | {Run.HANDMADE: {vm: "yes" for vm in vms if not os.path.exists(f"{work}/vm/{vm}.yml")}}

"""Find this node's own faults before a guest needs the node. kc-status shows them on both nodes."""

import os

from kisscluster.base import config as conf
from kisscluster.base.exits import Failure
from kisscluster.base.finding import Finding, finding
from kisscluster.base.secret import heartbeat_digest, read_secret
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.observe import encryption, kernel, software_raid
from kisscluster.cluster.observe.state_files import LocalNode

REHEARSED = ("qemu", "fence")  # topics that kc-rehearse writes
OF_OTHERS = (*REHEARSED, "kernel", "notify", "restless", "bridged", "firewall")  # all that the tick does not write


def node_findings(local: LocalNode) -> dict[str, Finding]:
    """By topic. The topics in facts.UNABLE keep the node from starting guests."""
    unwritable = kernel.why_unwritable(local.state.root)
    out = {
        "config": config_error(local.config),
        "state": unwritable,
        "run": kernel.why_unwritable(local.run.root, nearly=True),
        "raid": software_raid.find_fault(),
    }
    out |= encryption.find_leaks(local.state.path(Var.SCRATCH))
    if not unwritable:
        out["space"] = kernel.why_unwritable(local.state.root, nearly=True)
    try:
        out["secret"] = secret(local.config.secret)
        in_use = None if out["secret"] else local.run.read(Run.WORKS_WITH)
        if in_use is not None and in_use != heartbeat_digest(local.config, read_secret(local.config.secret)):
            out["heartbeat"] = finding("heartbeat:outdated")
    except OSError as error:
        out["secret"] = finding("secret:unreadable", error=f"{local.config.secret}: {error.strerror}")
    return {topic: found for topic, found in out.items() if found}


def config_error(config: conf.Config) -> Finding:
    if not config.mistake:
        return Finding()
    if conf.hostname() not in [node.name for node in config.nodes]:
        return finding("config:hostname", config.me.name, error=config.mistake)
    if os.path.exists(config.file):
        return finding("config:invalid", error=config.mistake)
    return finding("config:missing", config.file, error=config.mistake)


def secret(file: str) -> Finding:
    """Check the secret. Raises OSError if this user cannot."""
    try:
        read_secret(file)
    except Failure as failure:
        open_to_all = os.path.exists(file) and os.stat(file).st_mode & 0o077
        return finding("secret:mode" if open_to_all else "secret:invalid", file, error=failure)
    return Finding()

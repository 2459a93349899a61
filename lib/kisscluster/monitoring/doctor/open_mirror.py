"""Find what lets others reach the mirror: open ports, and a secret that any user can read."""

import os
import re
import shlex
from collections.abc import Iterator

from kisscluster.base.config import Config
from kisscluster.base.problem import Problem
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path
from kisscluster.cluster.decide.port_rules import TABLE, covers
from kisscluster.cluster.observe import ports
from kisscluster.monitoring.doctor.judge_firewall import Firewall

OPEN = f"the ports of DRBD and of migrations are open to the LAN: nft's table {TABLE} is missing or incomplete"
RELOAD = "systemctl restart kc-housekeeping.service; journalctl -n 5 -q -t kc-housekeeping; nft list tables"
SHARED = "the storage link shares the LAN's interface, so a machine that takes the peer's address can connect to DRBD"


def find_open_ports(runner: Runner, config: Config, seen: Firewall) -> Iterator[Problem]:
    wanted = ports.wanted_table(runner, config)
    if wanted and seen.rules is not None and not covers(seen.ours, wanted):
        yield Problem("setup", config.me.name, OPEN, RELOAD)


def find_public_secrets(me: str) -> Iterator[Problem]:
    for path, text in ports.drbd_files().items():
        if re.search(r"(?m)^[^#\n]*\bshared-secret\s", text) and os.stat(system_path(path)).st_mode & 0o044:
            fix = f"chmod 600 {shlex.quote(path)}"
            yield Problem("setup", me, f"other users can read DRBD's secret in {path}", fix, advice="then change it")


def find_unused_secret(me: str) -> Iterator[Problem]:
    text = re.sub(r"#.*", "", "\n".join(ports.drbd_files().values()))
    if "shared-secret" in text and "cram-hmac-alg" not in text:
        advice = 'add it on both nodes: see "The secret of DRBD" in /usr/share/doc/kisscluster/networks.md'
        yield Problem("setup", me, "DRBD ignores its shared-secret, because cram-hmac-alg is missing", advice=advice)


def remarks(runner: Runner, config: Config) -> list[str]:
    """These are no findings, because no command fixes them."""
    return [SHARED] if ports.read_routes(runner, config).shared else []

"""Keep the table of decide/port_rules.py loaded. No other table is touched."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from kisscluster.base.config import Config, vm_names
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide import port_rules
from kisscluster.cluster.decide.port_rules import TABLE, Routes, covers
from kisscluster.cluster.observe import kernel


def drbd_files() -> dict[str, str]:
    """The texts of DRBD's configuration, by path."""
    names = [name for name in State(system_path("")).names("etc/drbd.d") if name.endswith((".res", ".conf"))]
    paths = ["/etc/drbd.conf", *(f"/etc/drbd.d/{name}" for name in names)]
    return {path: kernel.text_of(system_path(path)) for path in paths}


def read_routes(runner: Runner, config: Config) -> Routes:
    def interface(address: str) -> str:
        found = re.search(r' dev ([^\s"]+) ', runner.query("ip", "route", "get", address).stdout)
        return found[1] if found else ""

    return Routes(interface(config.peer.storage), interface(config.peer.production))


def wanted_table(runner: Runner, config: Config) -> str:
    """Empty if no guest has a resource."""
    ports = port_rules.find_ports(drbd_files().values(), vm_names(config))
    if not ports.mirrors:
        return ""
    ports = ports._replace(addresses=frozenset(_valid(ports.addresses)))
    return port_rules.table(config, ports, read_routes(runner, config))


def close_ports(runner: Runner, config: Config) -> str:
    """Load the table if it is missing or outdated. Return the error, or "".

    An error must not keep a disk down. The housekeeping tries again, and reports it.
    """
    wanted = wanted_table(runner, config)
    if not wanted:
        return ""
    loaded = runner.query("nft", "list", "table", *TABLE.split()).stdout
    if covers(loaded, wanted) and covers(wanted, loaded):
        return ""
    # One transaction, so no port is open in between. `delete` alone fails if the table is missing.
    ended = runner.do("nft", "-f", "-", given=f"add table {TABLE}\ndelete table {TABLE}\n{wanted}")
    return f"nft: {ended.status}: {ended.message}" if ended.status else ""


def _valid(addresses: Iterable[str]) -> Iterator[str]:
    """Spelt as nft lists them. It would refuse the whole table for one mistyped address."""
    import socket  # slow to import

    for address in addresses:
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with suppress(OSError):
            yield socket.inet_ntop(family, socket.inet_pton(family, address))

"""Read the ports and routes from which decide/port_rules.py makes its table."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from kisscluster.base.config import Config, vm_names
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide import port_rules
from kisscluster.cluster.decide.port_rules import Routes
from kisscluster.cluster.observe import kernel


def drbd_files() -> dict[str, str]:
    """The texts of DRBD's configuration, by path."""
    names = [name for name in State(system_path("")).names("etc/drbd.d") if name.endswith((".res", ".conf"))]
    paths = ["/etc/drbd.conf", *(f"/etc/drbd.d/{name}" for name in names)]
    return {path: kernel.text_of(system_path(path)) for path in paths}


def read_routes(runner: Runner, config: Config) -> Routes:
    def interface(route: str) -> str:
        found = re.search(r' dev ([^\s"]+) ', route)
        return found[1] if found else ""

    storage = runner.query("ip", "route", "get", config.peer.storage).stdout
    production = runner.query("ip", "route", "get", config.peer.production).stdout
    return Routes(interface(storage), interface(production), " via " in storage)


def wanted_table(runner: Runner, config: Config) -> str:
    """Empty if no guest has a resource."""
    ports = port_rules.find_ports(drbd_files().values(), vm_names(config))
    if not ports.mirrors:
        return ""
    ports = ports._replace(addresses=frozenset(_valid(ports.addresses)))
    return port_rules.table(config, ports, read_routes(runner, config))


def _valid(addresses: Iterable[str]) -> Iterator[str]:
    """Spelt as nft lists them. It would refuse the whole table for one mistyped address."""
    import socket  # slow to import

    for address in addresses:
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with suppress(OSError):
            yield socket.inet_ntop(family, socket.inet_pton(family, address))

"""Read this node's firewall rules, and the ports that must be open, for judge_firewall.py."""

import re
from contextlib import suppress

from kisscluster.base.config import Config
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS
from kisscluster.cluster.decide.port_rules import TABLE
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.ports import read_routes
from kisscluster.monitoring.doctor.judge_firewall import Firewall

# nft does not list the rules of legacy iptables
LEGACY = "iptables-legacy-save -t filter | iptables-restore-translate -f /dev/stdin"


def read_firewall(config: Config, runner: Runner, interfaces: dict[str, str] | None = None) -> Firewall:
    """`interfaces` maps this node's addresses to interfaces, if the caller already knows them."""
    root = State(system_path(""))
    listing = runner.query("nft", "--stateless", "--terse", "list", "ruleset")
    ours = "".join(re.findall(rf"(?ms)^table {TABLE} \{{.*?^\}}\n", listing.stdout))
    rules = {0: listing.stdout.replace(ours, ""), 127: ""}.get(listing.status)  # without nft there are rarely rules
    with suppress(OSError):
        if rules is not None and root.read("proc/net/ip_tables_names"):
            old = runner.query("sh", "-c", LEGACY)
            rules = None if old.status else rules + _listed(old.stdout)
    if not rules:
        return Firewall(rules, False, "", (), ours)
    if interfaces is None:
        from kisscluster.cluster.heartbeat import ethernet

        interfaces = ethernet.interfaces()
    bridged = root.read("proc/sys/net/bridge/bridge-nf-call-iptables") == "1"
    storage = interfaces.get(config.me.storage, "")
    routes = read_routes(runner, config)
    dedicated = storage == routes.storage and not routes.routed and routes.production not in ("", storage)
    return Firewall(rules, bridged, storage, tuple(_ports(root)) if storage else (), ours, dedicated)


def _ports(root: State) -> list[int]:
    """The lowest and highest port of DRBD, and of live migration."""
    minors = sorted(minor % PORTS for all_ in kernel.minors(kernel.by_res()).values() for minor in all_)
    mirrors = set[int]()
    for name in root.names("etc/drbd.d"):
        text = kernel.text_of(root.path(f"etc/drbd.d/{name}"))
        mirrors |= {int(port) for port in re.findall(r"\baddress\s[^;{}]*:(\d{1,5})\s*;", text)}
    moves = [FIRST_PORT + minor for minor in minors or [0]]  # also before there is a guest
    return sorted({port for ports in (sorted(mirrors), moves) for port in ports[:1] + ports[-1:]})


def _listed(translated: str) -> str:
    """Convert translated iptables rules to the format of `nft list`."""
    out = ["table ip filter {"]
    for name, base in re.findall(r"(?m)^add chain ip filter (\S+)(?: \{ (.*) \})?$", translated):
        rules = re.findall(rf"(?m)^add rule ip filter {re.escape(name)} (.*)$", translated)
        out += [f"\tchain {name} {{", *(f"\t\t{line}" for line in [base, *rules] if line), "\t}"]
    return "\n".join([*out, "}\n"])

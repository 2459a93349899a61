"""kc-list: each guest in a line, with its memory, processors and addresses."""

import argparse
import json
import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.definition_text import size_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.terminal import clean, print_table
from kisscluster.cluster.commands.common import load_node
from kisscluster.cluster.commands.peer_ssh import ask_peer
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import agent, qemu
from kisscluster.monitoring.status.cluster_status import Facts, look

MAX_THREADS = 32  # a guest without an agent takes seconds to time out
Addresses = dict[str, list[str]]


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--here", action="store_true", help="only the guests that run on this node")


def state_of(row: Facts) -> str:
    if row["runs_on"] == "-":
        return "stopped" if row["stopped"] else "down"
    return "moving" if row["moving"] else "frozen" if row["frozen"] or row["hung"] else "running"


def ask_agents(call: Call, macs: dict[str, tuple[str, ...]]) -> Addresses:
    """Ask the agent of each guest on this node for the addresses of its network cards."""
    end, denied = clock.monotonic() + call.timeout, list[str]()

    def ask(name: str) -> list[str]:
        try:
            if clock.monotonic() < end:
                return agent.addresses(qemu.folder(call.run.root, name), macs[name])
        except Failure as failure:
            denied.extend([name] * (failure.status == Exit.PERMISSION))
        except OSError:
            pass
        return []

    with ThreadPoolExecutor(MAX_THREADS) as pool:
        found = dict(zip(macs, pool.map(ask, macs), strict=True))
    if denied:
        call.log("the addresses of the guests on this node are not known: only root may ask the guests")
    return found


def ask_other_node(call: Call, local: LocalNode) -> Addresses:
    """Only the node that runs a guest can reach its agent."""
    line = "kc-list --here --json"
    if not call.runner.announce(shlex.join(["ssh", local.config.peer.name, line])):
        return {}
    reply = ask_peer(local, line, clock.monotonic() + call.timeout)
    with suppress(ValueError, TypeError, KeyError):
        return {str(vm["name"]): [str(one) for one in vm["addresses"]] for vm in json.loads(reply.stdout)["vms"]}
    call.log(f"{local.config.peer.name} did not report the addresses of its guests: {quoted(reply.message)}")
    return {}


def gather(call: Call) -> list[dict[str, Any]]:
    local = load_node(call)
    me, peer = local.config.me.name, local.config.peer.name
    seen = look(local)
    vms = seen.defined
    rows = [row for row in seen.vms if not call.options.here or row["runs_on"] == me]
    addresses = ask_agents(call, {row["name"]: vms[row["name"]].mac for row in rows if row["runs_on"] == me})
    if seen.node.alive and any(row["runs_on"] == peer for row in rows):
        addresses |= ask_other_node(call, local)
    return [
        {
            "name": row["name"],
            "home": row["home"],
            "runs_on": row["runs_on"],
            "state": state_of(row),
            "memory": vms[row["name"]].memory,
            "cpus": vms[row["name"]].cpus,
            "addresses": addresses.get(row["name"], []),
        }
        for row in rows
    ]


def work(call: Call) -> int:
    rows = gather(call)
    if call.options.json:
        print(json.dumps({"vms": rows}))
    elif not call.options.quiet:
        table = [("VM", "RUNS ON", "STATE", "MEMORY", "CPUS", "ADDRESSES")]
        for row in clean(rows):
            memory, addresses = size_text(row["memory"] << 20), " ".join(row["addresses"])
            table.append((row["name"], row["runs_on"], row["state"], memory, str(row["cpus"]), addresses))
        print_table(table)
    return Exit.OK


main = Command("kc-list", "List the guests with their memory, processors and addresses.", work, arguments)

"""kc-doctor: check this node's setup, and print a fix for each finding."""

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Vm, load_vms, vm_files
from kisscluster.base.config_text import as_text, contents, cut_off, short
from kisscluster.base.exits import Exit
from kisscluster.base.finding import Finding
from kisscluster.base.problem import Problem
from kisscluster.base.problem_list import show_problems
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.drbd_config import options
from kisscluster.cluster.for_tools.fence_check import faults
from kisscluster.cluster.migration.scheduling import Forecast, forecast
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import log_in
from kisscluster.monitoring.doctor import judge_firewall, judge_setup, lvm_filter, open_mirror, unconfined
from kisscluster.monitoring.doctor.carrier import address_lost
from kisscluster.monitoring.doctor.deprecations import find_deprecations
from kisscluster.monitoring.doctor.libvirt_guests import conflicts
from kisscluster.monitoring.doctor.passwords import find_public_passwords
from kisscluster.monitoring.doctor.ping_rate import check_ping_rate
from kisscluster.monitoring.doctor.read_firewall import read_firewall
from kisscluster.monitoring.doctor.read_libvirt import is_closed, others
from kisscluster.monitoring.doctor.read_setup import read_setup
from kisscluster.monitoring.doctor.try_stores import try_stores
from kisscluster.monitoring.status.cluster_status import named
from kisscluster.monitoring.status.differences import find_same_mac
from kisscluster.monitoring.status.ping_target import find_inner_ping
from kisscluster.monitoring.status.room import find_shortage, spare_memory

NOTABLE = 30.0  # seconds; a node that is emptied sooner needs no line


def neighbours(local: LocalNode, vms: list[Vm], facts: judge_setup.Setup) -> list[Finding]:
    """Conflicts between libvirt's guests and those of the pair."""
    there, results = others(), options(facts.dump or "")
    theirs = f" on {local.config.peer.name} "
    lower = {disk: key.split()[1] for key, disk in results.items() if key.endswith(" disk") and theirs not in key}
    disks = lower | {disk: vm.name for vm in vms for disk in kernel.volumes(vm.name)}
    real = {os.path.realpath(disk): vm for disk, vm in disks.items()}
    spare = spare_memory(local, state_files.node_facts(local), vms)
    return list(conflicts(there, real, spare.get(local.config.me.name)))


def reaches(call: Call, local: LocalNode) -> tuple[list[Problem], list[str]]:
    """Test ssh to the peer. Returns the problems, and ["ssh"] if it could not be tested."""
    node = state_files.node_facts(local)
    if node.stale or not node.alive:
        return [], [] if node.missing else ["ssh"]
    _, results = log_in(local, clock.monotonic() + call.timeout)
    if not results.status:
        return [], []
    if os.geteuid():  # only root needs it
        return [], ["ssh"]
    return [judge_setup.ssh_problem(local.config, results.message)], []


def check_lvm(call: Call, me: str, dump: str) -> tuple[list[Problem], list[str]]:
    """Returns the problems, and ["lvm"] if its settings could not be read."""
    if not lvm_filter.is_installed():
        return [], []
    lvm = lvm_filter.read_lvm(call.runner)
    return (list(lvm_filter.judge_lvm(me, lvm, options(dump))), []) if lvm else ([], ["lvm"])


def find_cut_off(local: LocalNode) -> Iterator[Problem]:
    """Values with a # that is read as a comment, perhaps by mistake."""
    config = local.config
    for file in [config.file, *vm_files(config)]:
        with suppress(OSError):
            for key, value, rest in cut_off(as_text(contents(file))):
                text = f"{file}: key {key}, value {short(repr(value))}: {short(repr(rest))} is taken for a comment"
                advice = "quote the value if that is part of it, or put a space before the #"
                yield Problem("config", "configuration", text, f"editor {shlex.quote(file)}", advice=advice)


def show(call: Call, node: str, found: list[Problem], unknown: list[str], leaving: Forecast) -> None:
    if call.options.json:
        emptying = {"seconds": round(leaving.seconds), "restarted": leaving.restarted}
        call.result = {"findings": [item.shown() for item in found], "unknown": unknown, "emptying": emptying}
    elif not call.options.quiet:
        show_problems(found)
        print("".join(f"? {node}: not known: {name}\n" for name in unknown), end="")
        if unknown and os.geteuid():
            call.log("only root can see all of it")
        if leaving.seconds >= NOTABLE or leaving.too_slow or leaving.unmovable:  # kc-status reports the held ones
            for sentence in leaving.sentences:
                call.log(sentence)


def work(call: Call) -> int:
    local = load_node(call, shows_errors=True)
    call.progress("checking this node's setup")
    vms, errors = load_vms(local.config)
    facts = read_setup(local, vms, state_files.node_facts(local), call.runner)
    found = [Problem("config", "configuration", line) for line in [local.config.mistake, *errors] if line]
    found += find_cut_off(local)
    found += find_public_passwords(local.config)
    found += judge_setup.findings(local.config, vms, facts)
    shortage, remarks = find_shortage(local, state_files.node_facts(local), vms)
    found += shortage + [item for item in remarks if item.key == "room:too_many"]
    found += find_same_mac(local, state_files.node_facts(local))
    found += find_inner_ping(local, vms, facts.addresses or {})
    me, peer, file = local.config.me.name, local.config.peer.name, local.config.file
    lost = address_lost((facts.addresses or {}).get(local.config.me.storage, ""), call.runner)
    results = [("fence", fault) for fault in faults(local.config)]
    results += [("setup", fault) for fault in (lost, *neighbours(local, vms, facts)) if fault]
    rules = read_firewall(local.config, call.runner, facts.addresses or {})
    results += judge_firewall.findings(local.config, vms, rules).items()
    found += [
        Problem(topic, me, fault.text, fault.command(file, peer), advice=fault.advice) for topic, fault in results
    ]
    found += open_mirror.find_open_ports(call.runner, local.config, rules)
    found += open_mirror.find_public_secrets(me)
    found += open_mirror.find_unused_secret(me)
    bad_lvm, no_lvm = check_lvm(call, me, facts.dump or "")
    call.progress("pinging as fast as a failover does")
    lost_pings, no_ping = check_ping_rate(call.runner, local)
    call.progress("trying ssh, the stores and QEMU")
    lost_ssh, no_ssh = reaches(call, local)
    bad_stores, untried = try_stores(local, call.timeout)
    deprecated, unasked = find_deprecations(call.runner, vms)
    found = named(local, found + bad_lvm + lost_pings + lost_ssh + bad_stores + deprecated)
    unknown = judge_setup.unknown(facts)
    if rules.rules is None:
        unknown.append("firewall")
    if is_closed():
        unknown.append("libvirt")
    unknown += no_lvm + no_ping + no_ssh + untried + unasked
    show(call, me, found, unknown, forecast(local, vms))
    left_open = [*open_mirror.remarks(call.runner, local.config), *unconfined.remarks(local)]
    for remark in (*judge_setup.missing_speed_options(vms, facts), *left_open):
        call.log(remark)
    if found:
        return Exit.NO
    return Exit.CANNOT_TELL if unknown else Exit.OK


main = Command(
    "kc-doctor",
    "Check this node's setup and print a fix for each finding.",
    work,
    timeout=10,
    answers=(Exit.NO, Exit.CANNOT_TELL),
)

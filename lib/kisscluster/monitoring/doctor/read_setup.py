"""Read this node's setup for judge_setup.py. Nothing is changed."""

import json
from contextlib import suppress

from kisscluster.base.config import Config, Vm
from kisscluster.base.run import Completed, Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide.drbd_version import unfit_drbd
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.for_tools.file_digests import CONFIG
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.node_faults import secret
from kisscluster.cluster.observe.state_files import LocalNode, vm_facts
from kisscluster.monitoring.doctor.bridges import Link, managed_twice
from kisscluster.monitoring.doctor.judge_setup import DROP_IN, QUESTIONS, WARNING_LIMITS, Setup
from kisscluster.monitoring.notify.hooks import can_notify
from kisscluster.monitoring.status.differing_files import differences


def read_setup(local: LocalNode, vms: list[Vm], node: NodeFacts, runner: Runner) -> Setup:
    config, disks, version = local.config, kernel.read(), kernel.drbd_version()
    words = _settings(config, runner, version)
    key = None
    with suppress(OSError):
        key = secret(config.secret)
    links = _links(runner)
    own = {address.get("local"): link for link in links or () for address in link.get("addr_info", [])}
    heard = node.alive and not node.stale

    same = None
    if node.missing or (heard and node.peer.config):
        same = not node.conflict

    storage = own.get(config.me.storage)
    mtu_lost = 0 if node.missing else None
    if heard and node.links.storage and storage:
        mtu_lost = _mtu_lost(runner, storage["mtu"], config.peer.storage)

    dump = Completed(127, "", "") if unfit_drbd(version) else runner.query("drbdadm", "dump")
    still = [vm.name for vm in vms if vm.name in disks and not vm_facts(local, vm.name, vm.node, disks, node).moving]
    return Setup(
        words=words,
        same=same,
        secret=key,
        addresses=None if links is None else {address: link["ifname"] for address, link in own.items()},
        mtu_lost=mtu_lost,
        dump=None if dump.status else dump.stdout,
        up=frozenset(disks),
        changes={} if dump.status else _all_changes(runner, still),
        unlike=differences(local, CONFIG) if node.conflict else (),
        links=links or (),
        managed_twice=managed_twice(links or (), runner),
    )


def _settings(config: Config, runner: Runner, drbd_version: str) -> dict[str, str | None]:
    """By the keys of GOOD. What is not installed or not wanted is left out."""
    root = State(system_path(""))
    unwanted = ("grep", "-qsx", "RuntimeWatchdogSec=0", root.path(DROP_IN[1:]))
    watchdog = root.has("dev/watchdog0") and runner.query(*unwanted).status
    results = {name: runner.query(*QUESTIONS[name].split()) for name in QUESTIONS if watchdog or name != "watchdog"}
    return {
        **{name: None if ended.status else ended.stdout.strip() for name, ended in results.items()},
        "panic": root.read("proc/sys/kernel/panic"),
        **{name: value for name in WARNING_LIMITS if (value := root.read(f"proc/sys/kernel/{name}"))},
        "drbd": "no" if unfit_drbd(drbd_version) else "yes",
        "notify": {True: "yes", False: "no", None: None}[can_notify(config)],
    }


def _links(runner: Runner) -> list[Link] | None:
    try:
        links = json.loads(runner.query("ip", "-json", "-details", "address").stdout)
    except ValueError:
        return None
    return [link for link in links if "ifname" in link]


def _mtu_lost(runner: Runner, size: int, peer: str) -> int | None:
    """`size` if only small pings pass, 0 if full ones do, None if none does. Headers take 28 bytes."""
    ping = ("ping", "-q", "-c3", "-i0.2", "-W1")
    if (whole := runner.query(*ping, "-Mdo", f"-s{size - 28}", peer).status) != 1:
        return None if whole else 0
    return size if runner.query(*ping, peer).status == 0 else None


def _all_changes(runner: Runner, names: list[str]) -> dict[str, str | None]:
    """One call is enough if nothing would change. Otherwise each guest needs its own."""
    if not names or _changes(runner.query("drbdadm", "-d", "adjust", *names)) == "":
        return dict.fromkeys(names, "")
    return {name: _changes(runner.query("drbdadm", "-d", "adjust", name)) for name in names}


def _changes(dry: Completed) -> str | None:
    """The options that `drbdadm adjust` would set. To a user other than root every resource looks new."""
    if dry.status or " new-resource " in dry.stdout:
        return None
    return " ".join(line for line in dry.stdout.splitlines() if "-options " in line)

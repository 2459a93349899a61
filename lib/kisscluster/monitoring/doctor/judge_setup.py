"""Judge this node's setup from what read_setup.py has read."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kisscluster.base.config import Config, Vm, bridges_of
from kisscluster.base.finding import Finding
from kisscluster.base.node_names import PEER, quoted
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.drbd_config import OPTIONS, ZEROES, options
from kisscluster.cluster.for_tools.file_digests import CONFIG
from kisscluster.cluster.for_tools.problems import HALF_FENCED
from kisscluster.monitoring.doctor.bridges import Link, judge_bridges
from kisscluster.monitoring.status.differing_files import Difference, describe

DROP_IN = "/etc/systemd/system.conf.d/kisscluster.conf"
RESET = "printf '[Manager]\\nRuntimeWatchdogSec=30\\n'"
PANIC = "echo kernel.panic=10 > /etc/sysctl.d/kisscluster.conf && systemctl restart systemd-sysctl.service"
WATCHDOG = f"{RESET} | install -Dm 644 /dev/stdin {DROP_IN} && systemctl daemon-reexec"
ENABLE = "systemctl unmask kisscluster.target; systemctl enable --now kisscluster.target"
# A Match block overrides the rest of sshd_config
ALLOW = (
    "printf 'Match Address %s\\n    PermitRootLogin prohibit-password\\n' {}"
    " > /etc/ssh/sshd_config.d/kisscluster.conf && systemctl reload ssh.service"
)
SSH_PORT = "/etc/ssh/ssh_config.d/port.conf"
# Linux 6.12 warns when DRBD unfreezes a disk. Any limit is reached at some time, because other warnings count too
WARNING_LIMITS = ("panic_on_warn", "warn_limit")
FATAL_WARNING = "kernel.{} is not 0, so a harmless warning of DRBD can make this node panic in a failover"
SET_TO_ZERO = "echo kernel.{0}=0 | tee /etc/sysctl.d/zz-kisscluster-{0}.conf | sysctl -p -"  # the last file wins
# QUESTIONS reads a value. GOOD has the pattern that it must match, the message and the fix
QUESTIONS = {
    "target": "systemctl show --value --property=UnitFileState kisscluster.target",
    "drbd_service": "systemctl show --value --property=UnitFileState drbd.service",
    "watchdog": "systemctl show --value --property=RuntimeWatchdogUSec",
    "clock": "timedatectl show --value --property=NTPSynchronized",
}
GOOD = {
    "target": ("enabled", "kisscluster.target is not enabled", ENABLE),
    "drbd_service": ("(?!enabled).*", "drbd.service is enabled", "systemctl disable drbd.service"),
    "watchdog": ("(?!0).+", "systemd does not use the watchdog", WATCHDOG),
    "panic": ("(?!0).+", "kernel.panic is 0", PANIC),
    **{name: ("0", FATAL_WARNING.format(name), SET_TO_ZERO.format(name)) for name in WARNING_LIMITS},
    "clock": ("yes", "the clock is not synchronised", "timedatectl set-ntp true"),
    "notify": ("yes", "notifications cannot be sent: there is no mail server, or no hook", "apt install postfix"),
    "drbd": ("yes", "the kernel's own DRBD 8.4 is not loaded", "modprobe drbd && head -n1 /proc/drbd"),
}
# Numbers are maxima for a deadtime of 3 s: DRBD must not notice a dead peer later. A handler may do more
WANTED = {option: value for option, value in options(OPTIONS).items() if option != ZEROES}
# Handlers that would stop the node. drbd/drbdadm does not run them
ENDS = re.compile(
    r"""sysrq-trigger|(^|[] /;&|"'(])(reboot|halt|poweroff|shutdown|kexec|(tel)?init +[06])([] ;&|"')]|$)"""
)
DEFAULTS = """
net { protocol C; allow-two-primaries no; ping-timeout 5; after-sb-1pri disconnect; after-sb-2pri disconnect; }
disk { on-io-error detach; }"""
FOR_SPEED = {"disk al-extents": "random writes", "net max-buffers": "resyncs"}  # what is slow without each
FLUSHES = ("disk-flushes", "md-flushes")


class Setup(NamedTuple):
    """None means that a fact could not be read."""

    words: dict[str, str | None]  # by the keys of GOOD
    same: bool | None  # the peer has the same configuration files
    secret: Finding | None
    addresses: dict[str, str] | None  # the interface of each address
    mtu_lost: int | None  # the storage MTU if packets of that size are lost, else 0
    dump: str | None  # DRBD's files as drbdadm reads them
    up: frozenset[str]
    changes: dict[str, str | None]  # what drbdadm would change in the kernel's options of those that are up
    unlike: Sequence[Difference] = ()  # the configuration files that differ
    links: Sequence[Link] = ()
    managed_twice: Sequence[str] = ()  # cards


def findings(config: Config, vms: list[Vm], facts: Setup) -> Iterator[Problem]:
    me, peer = config.me.name, config.peer.name
    for name, value in facts.words.items():
        good, text, command = GOOD[name]
        if value is not None and not re.fullmatch(good, value):
            yield Problem("setup", me, text, command)
    if facts.secret:
        yield Problem("secret", me, facts.secret.text, facts.secret.command(config.file, peer))
    if facts.same is False:
        yield describe(config, CONFIG, facts.unlike)
    if bool(config.me.fence) != bool(config.peer.fence):
        yield HALF_FENCED
    if facts.addresses is not None:
        yield from _networks(config, facts, facts.addresses)
    used = bridges_of(vms)
    yield from judge_bridges(config.me, used, facts.links, facts.managed_twice)
    settings = options(facts.dump or "")
    for option, value in settings.items():
        if " handlers " in option and ENDS.search(value):
            yield _handler(me, *option.split(" handlers "))
    switched_off = {option.rpartition(" ")[2] for option, value in settings.items() if value == "no"}  # in any section
    if unflushed := [f"`{option} no`" for option in FLUSHES if option in switched_off]:
        yield problem("setup:flushes", me, options=" and ".join(unflushed))
    resources = {option.split(" ")[1] for option in settings if option.startswith("resource ")}
    if facts.dump is None:
        return
    for vm in vms:
        if vm.name in resources:
            yield from _disk(config, vm.name, facts, settings)
        else:
            file, text = f"/etc/drbd.d/{vm.name}.res", "there is no DRBD resource of that name"
            yield Problem("setup", vm.name, text, f"scp {peer}:{file} {file}")


def missing_speed_options(vms: list[Vm], facts: Setup) -> Iterator[str]:
    """These are no findings: the pair is safe without them."""
    settings = options(facts.dump or "")
    resources = {option.split(" ")[1] for option in settings if option.startswith("resource ")}
    names = resources & {vm.name for vm in vms}
    for option, slow in FOR_SPEED.items():
        if f"common {option}" not in settings and any(f"resource {name} {option}" not in settings for name in names):
            yield (
                f"DRBD's {option} is not set in /etc/drbd.d/global_common.conf, so {slow} are slow: run the playbook "
                "install, or see /usr/share/doc/kisscluster/drbd.md"
            )


def ssh_problem(config: Config, why: str) -> Problem:
    """Root cannot reach the peer by ssh. `why` is ssh's message."""
    me, peer = config.me, config.peer
    text = f"ssh as root to the peer fails, which kc-restore, kc-configure and others need: {quoted(why)}"
    names = f"{peer.name} {peer.production} {peer.storage}"
    if "ermission denied" in why:
        advice = f"there /root/.ssh/authorized_keys needs a key of {me.name}'s root, and sshd has to let root in"
        return Problem("setup", me.name, text, ALLOW.format(f"{me.production},{me.storage}"), PEER, advice)
    if "ost key" in why:
        return Problem("setup", me.name, text, f"for address in {names}; do ssh root@$address true; done")
    advice = f"if its sshd uses another port, write two lines into {SSH_PORT} here: `Host {names}` and `Port NUMBER`"
    return Problem("setup", me.name, text, f"ssh -v root@{peer.storage} true", "", advice)


def unknown(facts: Setup) -> list[str]:
    """The names of the facts that could not be read."""
    named = [*facts._asdict().items(), *facts.words.items(), *facts.changes.items()]
    return [name for name, value in named if value is None]


def _networks(config: Config, facts: Setup, here: dict[str, str]) -> Iterator[Problem]:
    me, storage = config.me.name, config.me.storage
    for address in (config.me.production, storage):
        if address not in here:
            yield Problem("setup", me, f"no interface has the address {address}", "ip -brief address")
    if facts.mtu_lost:
        text = f"packets of {facts.mtu_lost} bytes, the storage interface's MTU, do not reach the peer"
        yield Problem("setup", me, text, f"ping -Mdo -s{facts.mtu_lost - 28} {config.peer.storage}")


def _handler(me: str, section: str, handler: str) -> Problem:
    """`section` is `common` or `resource NAME`."""
    about = section.removeprefix("resource ")
    file = "/etc/drbd.d/global_common.conf" if about == "common" else f"/etc/drbd.d/{about}.res"
    text = f"DRBD's handler {handler} would stop this node with all its guests because of one disk, and is not run"
    return Problem("setup", me if about == "common" else about, f"{text}: take it out of {file}", f"editor {file}")


def _disk(config: Config, name: str, facts: Setup, settings: dict[str, str]) -> Iterator[Problem]:
    """`settings` holds the options in DRBD's files."""
    file, adjust = f"/etc/drbd.d/{name}.res", f"kc-adjust {name}"
    defaults, storage = options(DEFAULTS), {f"on {node.name} address": node.storage for node in config.nodes}
    for option, want in {**storage, **defaults, **WANTED}.items():
        common = settings.get(f"common {option}", defaults.get(option, "not set"))
        value = settings.get(f"resource {name} {option}", common)
        if want.isdecimal():
            fits = value.isdecimal() and int(value) <= int(want) * max(1.0, config.deadtime / 3)
        else:
            fits = bool(re.search(rf"(?<![\w./-]){re.escape(want)}(?![\w./-])", value))
        if not fits:
            yield Problem("setup", name, f"DRBD's {option} is {value}: expected {want}", f"editor {file} && {adjust}")
    if name not in facts.up:
        yield Problem("setup", name, "its DRBD resource is not up", adjust)
    elif facts.changes.get(name):
        yield Problem("setup", name, f"the kernel's DRBD options are not those of {file}", adjust)

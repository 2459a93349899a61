"""The same faults with Pacemaker and corosync, on the same containers, with the same guest.

Pacemaker runs without fencing, and its guest has a plain disk. That is faster and less safe than a real setup.
corosync keeps its default timeouts.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from functools import partial

from tests.bench.container_failover import crowd, crowded, power_loss_seconds
from tests.bench.processor_time import idle_share
from tests.lab import container, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, PRODUCTION, STORAGE, SWITCH, VMS, Dot, Pair, longest_pause, wait

PACKAGES = "corosync crmsh netbase pacemaker pacemaker-cli-utils resource-agents".split()
VM, HOME, OTHER = "web1", "node1", "node2"
CROWD, TEN_GUESTS, IDLE = 10, "power loss, ten guests", "idle processor time, ten guests"
RUNS = 3  # the median counts
SOON = 300.0  # seconds
COROSYNC = """\
totem {{
  version: 2
  cluster_name: lab
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
}}
nodelist {{
{nodes}
}}
quorum {{
  provider: corosync_votequorum
  two_node: 1
  wait_for_all: 0
}}
"""
MEMBER = """\
  node {{
    name: {name}
    nodeid: {number}
    ring0_addr: {production}
    ring1_addr: {storage}
  }}"""
UNIT = """\
[Service]
Type=exec
RuntimeDirectory=kisscluster/vm/{vm}
ExecStart=/usr/bin/qemu-system-x86_64 -accel {accel} -m 32 -nodefaults -display none \\
  {drives} \\
  -chardev socket,id=serial,path=/run/kisscluster/vm/{vm}/serial,server=on,wait=off -serial chardev:serial
"""
RESOURCES = f"""\
property stonith-enabled=false no-quorum-policy=ignore
primitive lan ocf:pacemaker:ping params host_list={SWITCH} attempts=1 timeout=1 dampen=1s \
  op monitor interval=2s timeout=10s
clone lans lan
"""
GUEST = """\
primitive {vm} systemd:guest-{vm} op monitor interval=10s
location home-{vm} {vm} 50: node1
location needs-lan-{vm} {vm} rule -inf: not_defined pingd or pingd lte 0
"""
LAN_LOST, PAUSE, MEMORY = "LAN lost", "pause in a planned move", "memory of the idle node's programs"
GAP_BEGINS, GAP = 0.7, 1.7  # seconds


def power_loss_with_ping_gap(pair: Pair) -> None:
    pair.power_off(HOME)
    time.sleep(GAP_BEGINS)
    pair.net.ping_address(False)
    time.sleep(GAP)
    pair.net.ping_address(True)


def power_loss_with_stall(pair: Pair) -> None:
    """The daemon that exchanges the heartbeats stalls on the survivor."""
    daemon = int(pair.run(OTHER, "pgrep -x 'kc-heartbeat|corosync'").stdout)
    pair.power_off(HOME)
    pair.run(OTHER, f"sleep {GAP_BEGINS} && kill -STOP {daemon} && sleep {GAP} && kill -CONT {daemon}")


FAULTS: dict[str, Callable[[Pair], object]] = {
    "power loss": lambda pair: pair.power_off(HOME),
    "power loss, gap in the pings": power_loss_with_ping_gap,
    "power loss, stall": power_loss_with_stall,
    "hang": lambda pair: pair.pause(HOME),
    LAN_LOST: lambda pair: pair.cable(HOME, "production", False),
}


OURS, THEIRS = f"kc-migrate --no-wait {VM}", f"crm_resource --move --resource {VM} --node {OTHER}"
Fresh = Callable[[], AbstractContextManager[Pair]]  # a healthy pair with its guest at home


def start_daemons(pair: Pair, disks: Mapping[str, Sequence[str]], accel: str, seconds: float = SOON) -> None:
    """Set up Pacemaker on two bare nodes, with a systemd unit for each guest. `disks`: by guest."""
    members = [MEMBER.format(name=node, number=number, production=PRODUCTION[node], storage=STORAGE[node])
               for number, node in enumerate(NODES, 1)]
    for node in NODES:
        pair.write(node, "/etc/corosync/corosync.conf", COROSYNC.format(nodes="\n".join(members)))
        pair.run(node, "head -c 128 /dev/zero > /etc/corosync/authkey && chmod 400 /etc/corosync/authkey")
        for vm, paths in disks.items():
            drives = " ".join(f"-drive file={path},format=raw,if=ide" for path in paths)
            pair.write(node, f"/etc/systemd/system/guest-{vm}.service", UNIT.format(vm=vm, drives=drives, accel=accel))
        pair.run(node, "systemctl daemon-reload && systemctl restart corosync pacemaker", seconds)
    online = "until crm_mon -1 | grep -q 'Online: .*node1 node2'; do sleep 1; done"
    pair.run(HOME, online, seconds)


def start_pacemaker(disks: dict[str, str], pair: Pair) -> None:
    """Wait until the guests run at home. `disks`: of each guest."""
    start_daemons(pair, {vm: [disk] for vm, disk in disks.items()}, "tcg")
    pair.write(HOME, "/root/resources", RESOURCES + "".join(GUEST.format(vm=vm) for vm in disks))
    pair.run(HOME, "crm configure load update /root/resources", SOON)
    wait(lambda: is_idle(pair, list(disks)), SOON, "the guests run, and nothing is left to do", 0.5)


def is_idle(pair: Pair, guests: list[str]) -> bool:
    """Do the guests run at home, and has Pacemaker nothing left to do?"""
    probe = "crm_mon -1 | grep -q 'Online: .*node1 node2' && crm_mon -1 | grep -q 'Started: .*node1 node2'"
    idle = "crmadmin -q -S $(crmadmin -q -D) | grep -q S_IDLE"
    runs = all(pair.dots(vm).after(time.monotonic() - 2, HOME) for vm in guests)
    return runs and not pair.run(HOME, f"{probe} && {idle}", SOON, check=False).returncode


def start_kisscluster(pair: Pair) -> None:
    setup.write_config(pair, container.DISKS, settle=2)
    setup.start(pair)
    probe = "kc-status -q"
    wait(lambda: not any(pair.run(node, probe, check=False).returncode for node in NODES), SOON, "healthy", 0.5)


def container_pair(prepare: Callable[[Pair], None], *more: str) -> AbstractContextManager[Pair]:
    pair = ContainerPair(None if more else package.deb(), more)
    try:
        prepare(pair)
    except BaseException:
        pair.close()
        raise
    return closing(pair)


def measured(fresh: Fresh, move: str) -> Iterator[tuple[str, float, str]]:
    """How long the guest is away after each fault and in a planned move, and the memory that the programs take."""
    for fault, strike in FAULTS.items():
        with fresh() as pair:
            yield fault, until_takeover(*moved(pair, strike)), "s"
    with fresh() as pair:
        yield MEMORY, resident(pair), "MiB"
        # Clients reach the guest during a planned move, so only its pause counts
        yield PAUSE, longest_pause(*moved(pair, lambda pair: pair.run(HOME, move, SOON))), "s"


def moved(pair: Pair, strike: Callable[[Pair], object]) -> tuple[list[Dot], float]:
    """Strike, and wait for the guest on the other node. Return its dots since the strike, and the strike's time."""
    began = time.monotonic()
    strike(pair)
    wait(lambda: pair.dots(VM).after(began, OTHER), SOON, "the guest runs on the other node", 0.02)
    return pair.dots(VM).after(began), began


def until_takeover(dots: list[Dot], fault: float) -> float:
    """Seconds from a fault to the guest's first write on the other node.

    Writes at home do not count: a guest on a node without a LAN still writes, but no client reaches it.
    """
    return min(dot.time for dot in dots if dot.node == OTHER) - fault


def resident(pair: Pair) -> float:
    """MiB of the programs that run all the time."""
    ours = "ps -eo rss,args | awk '/[c]orosync|[p]acemaker|[k]c-heartbeat/ {sum += $1} END {print sum / 1024}'"
    return float(pair.run(OTHER, ours).stdout)


def beside() -> Iterator[tuple[str, float, float, str]]:
    """Yield each figure's name, KISScluster's value, Pacemaker's value, and the unit."""
    ours = partial(container_pair, start_kisscluster)
    theirs = partial(container_pair, partial(start_pacemaker, {VM: container.DISKS[VM]}), *PACKAGES)
    runs = [list(zip(list(measured(ours, OURS)), measured(theirs, THEIRS), strict=True)) for _ in range(RUNS)]
    for results in zip(*runs, strict=True):
        name, _, unit = results[0][0]
        our, their = (statistics.median(value for _, value, _ in side) for side in zip(*results, strict=True))
        yield name, our, their, unit
    yield from beside_with_ten_guests()


def with_ten_guests(measure: Callable[[Pair], float]) -> tuple[float, float]:
    with crowd(CROWD) as pair:
        our = measure(pair)
    with crowded(CROWD):
        disks = {vm: container.DISKS[vm] for vm in VMS}
        with container_pair(partial(start_pacemaker, disks), *PACKAGES) as rival:
            return our, measure(rival)


def beside_with_ten_guests() -> Iterator[tuple[str, float, float, str]]:
    runs = [with_ten_guests(power_loss_seconds) for _ in range(RUNS)]
    yield TEN_GUESTS, *map(statistics.median, zip(*runs, strict=True)), "s"
    yield IDLE, *(100 * share for share in with_ten_guests(idle_share)), "%"

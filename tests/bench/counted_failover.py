"""A power loss on the kernel's DRBD, by the survivor's counted clock, beside Pacemaker with LINBIT's agent.

Pacemaker has the timeouts that the agent suggests, and no fencing. That is faster and less safe than a real setup.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

from tests.bench import pacemaker_comparison, process_accounting
from tests.bench.container_failover import crowded
from tests.lab import drbd_common, package, setup, virtual
from tests.lab.counted import LATE, CountedPair, backing_disk
from tests.lab.pair import NODES, VMS

HOME, SURVIVOR = NODES
REST = 5.0  # seconds; a node that has just started its guests has more to do than one that idles
PHASES = (0.0, 1 / 6, 2 / 6)  # seconds more, so that the power does not always fail at one moment of an interval
OUR_HANDLERS = re.compile(r"(?s)  handlers {.*?\n  }\n|fencing resource-and-stonith;")
PROPERTIES = "property stonith-enabled=false no-quorum-policy=ignore\n"
GUEST = """\
primitive disk-{vm} ocf:linbit:drbd params drbd_resource={vm} \\
  op monitor interval=29s role=Promoted op monitor interval=31s role=Unpromoted op start timeout=240s \\
  op promote timeout=90s op demote timeout=90s op notify timeout=90s op stop timeout=100s
clone disks-{vm} disk-{vm} meta promotable=true promoted-max=1 promoted-node-max=1 clone-max=2 clone-node-max=1 \\
  notify=true
primitive {vm} systemd:guest-{vm} op monitor interval=10s
colocation with-{vm} inf: {vm} disks-{vm}:Promoted
order after-{vm} Mandatory: disks-{vm}:promote {vm}:start
location home-{vm} disks-{vm} role=Promoted 50: {home}
"""


class Failover(NamedTuple):
    """Seconds from the power loss to the first write on the survivor: of the first guest, and of the last."""

    first: float
    last: float
    profile: Counter[str]  # the survivor's processor seconds meanwhile, by program

    def __str__(self) -> str:
        programs = ", ".join(f"{name} {seconds:.2f}" for name, seconds in self.profile.most_common(14))
        return f"first {self.first:.2f} s, last {self.last:.2f} s; processor seconds: {programs}"


def start_kisscluster(pair: CountedPair) -> None:
    setup.write_config(pair, {vm: backing_disk(vm) for vm in VMS}, pair.guests, volumes=pair.volumes, settle=2)
    for node in NODES:
        pair.write(node, drbd_common.PATH, drbd_common.with_secret("secret-of-the-laboratory"))
    virtual.mirror(pair)
    setup.start(pair)
    even = [f"/run/kisscluster/even/{vm}" for vm in VMS]
    await_guests(pair)
    pair.until(SURVIVOR, lambda: len(pair.files(SURVIVOR, even) or ()) == len(even), "the survivor may take over")
    pair.until(SURVIVOR, lambda: pair.files(SURVIVOR, ["/run/kisscluster/rehearsed"]), "the survivor has rehearsed")


def start_pacemaker(pair: CountedPair) -> None:
    for node in NODES:
        pair.write(node, drbd_common.PATH, OUR_HANDLERS.sub("", drbd_common.with_secret("secret-of-the-laboratory")))
        for vm in VMS:
            resource = setup.drbd_resource(vm, backing_disk(vm), pair.volumes)
            pair.write(node, f"/etc/drbd.d/{vm}.res", OUR_HANDLERS.sub("", resource))
    virtual.mirror(pair)
    disks = {vm: [f"/dev/drbd/by-res/{vm}/{number}" for number in range(pair.volumes)] for vm in VMS}
    pacemaker_comparison.start_daemons(pair, disks, "kvm", LATE)
    pair.write(HOME, "/root/resources", PROPERTIES + "".join(GUEST.format(vm=vm, home=HOME) for vm in VMS))
    pair.run(HOME, "crm --force configure load update /root/resources", LATE)
    await_guests(pair)
    pair.run(HOME, "crm_resource --wait", LATE)


def await_guests(pair: CountedPair) -> None:
    pair.until(HOME, lambda: all(pair.dots(vm).after(0, HOME) for vm in VMS), "all guests write at home")


def power_loss(pair: CountedPair, phase: float) -> Failover:
    pair.run(SURVIVOR, f"sleep {REST + phase:.3f}", LATE)
    before = process_accounting.begin(pair, SURVIVOR)
    began, moment = pair.now(SURVIVOR), time.monotonic()
    pair.power_off(HOME)

    def are_back() -> list[bool]:
        return [bool(pair.dots(vm).after(moment, SURVIVOR)) for vm in VMS]

    first = pair.until(SURVIVOR, lambda: any(are_back()), "a guest is back")
    last = pair.until(SURVIVOR, lambda: all(are_back()), "all guests are back")
    return Failover(first - began, last - began, process_accounting.seconds(pair, SURVIVOR) - before)


def _measure(count: int, new_pair: Callable[[], CountedPair], start: Callable[[CountedPair], None],
             phase: float = 0.0) -> Failover:
    with crowded(count), closing(new_pair()) as pair:
        pair.make_volumes()
        start(pair)
        return power_loss(pair, phase)


def ours(count: int, phase: float) -> Failover:
    """`count` guests, all at home on the node that loses power."""
    return _measure(count, lambda: CountedPair(package.deb()), start_kisscluster, phase)


def theirs(count: int) -> Failover:
    return _measure(count, lambda: CountedPair(None, pacemaker_comparison.PACKAGES), start_pacemaker)

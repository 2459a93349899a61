"""A virtual pair of four guests, whose first volumes are resynced for as long as a test likes.

node1 has the good copies. The other volumes are done within a second, as small volumes are at a real site.
"""

from __future__ import annotations

import base64
import contextlib
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

from tests.lab import healthy_pair, package, playbook, setup, virtual
from tests.lab.pair import NODES, VMS, Vm, has_all_writes, other
from tests.lab.virtual import VirtualPair

GOOD, BAD = NODES
MORE = {"web3": Vm("node1", 12, 7792), "web4": Vm("node2", 13, 7793)}
LAST = "web4"  # it needs longer to shut down, so its node still serves the others' disks for a while
SLOW = 180  # seconds
HELD = "disk { c-plan-ahead 0; resync-rate 1k; }"  # DRBD rounds that down to no request at all


@contextlib.contextmanager
def four_guests() -> Iterator[None]:
    with mock.patch.dict(VMS, MORE), mock.patch.dict(virtual.DISKS, {vm: f"/dev/vg0/{vm}" for vm in MORE}):
        yield


def boot(deb: Path | None = None, volumes: int = virtual.SEVERAL) -> VirtualPair:
    """No guest goes home by itself, and each has room for a larger disk."""
    disks = dict.fromkeys(VMS, 8 * virtual.GUEST_MIB)
    with mock.patch.object(VirtualPair, "disks", disks):
        pair = healthy_pair.boot(deb, volumes=volumes, failback="manual", **setup.SETTINGS)
    pair.disks = disks
    for node in NODES if LAST in VMS else ():
        pair.write(node, f"/etc/kisscluster/vm/{LAST}.conf", setup.vm_conf(LAST, **{**pair.guests, "stop_timeout": 8}))
    return pair


class Site:
    """What a test types and waits for. It counts the boots that the test has asked for."""

    def __init__(self, pair: VirtualPair) -> None:
        self.pair, self.since = pair, time.monotonic()
        self.begun = self.since  # the resync
        self.waiting: list[str] = []  # the guests whose disks are to grow after it
        self.boots = {node: pair.boots(node) for node in NODES}

    def type(self, node: str, line: str, status: int | None = 0) -> str:
        done = self.pair.run(node, line, SLOW * self.pair.slower, check=False)
        print(f"{time.monotonic() - self.since:5.0f} s {node}# {line}\n{done.stdout}{done.stderr}", end="")
        assert status in (None, done.returncode), done
        return done.stdout + done.stderr

    def until(self, node: str, line: str) -> None:
        self.type(node, f"until {line}; do sleep 1; done > /dev/null 2>&1")

    def wait(self, condition: Callable[[], object], what: str) -> None:
        self.pair.wait(condition, SLOW * self.pair.slower, what)

    def writes(self, node: str, *vms: str) -> None:
        """Wait until these guests, or all, have had a new write confirmed there."""
        now = time.monotonic()
        for vm in vms or VMS:
            self.wait(lambda vm=vm: len(self.pair.dots(vm).after(now, node)) > 2, f"{vm} writes on {node}")

    def has_demoted(self, node: str, *vms: str) -> None:
        for vm in vms:
            self.until(node, f"! drbdadm role {vm} | grep -q ^Primary")

    def restart_on(self, node: str, *vms: str) -> None:
        """A migration takes much longer here. A guest boots at home, unless that node is in standby."""
        away = [vm for vm in vms if VMS[vm].home != node]
        self.type(other(node), " ".join(f"kc-vm-stop --now {vm} &&" for vm in vms) + " true")
        self.has_demoted(other(node), *vms)  # a guest starts where its disk is still primary
        if away:
            self.type(other(node), "kc-standby on")
            self.until(node, "grep -q ^all /run/kisscluster/decision")
        self.type(node, " ".join(f"kc-vm-start {vm} &&" for vm in vms) + " true")
        self.writes(node, *vms)
        self.type(other(node), "kc-standby off")

    def gather(self, places: dict[str, str]) -> None:
        for node in NODES:
            if vms := [vm for vm in places if places[vm] == node and not virtual.counts(self.pair, vm, node)]:
                self.restart_on(node, *vms)

    def go_home(self) -> None:
        self.gather({vm: facts.home for vm, facts in VMS.items()})

    # Power

    def power_off(self, *nodes: str) -> None:
        self.pair.power_off(*nodes)

    def power_on(self, *nodes: str) -> None:
        for node in nodes:
            self.boots[node] += 1
            self.pair.switch_on(node)
        for node in nodes:
            self.has_booted(node)

    def reboots(self, line: str, *nodes: str) -> None:
        """That line ends with a reboot."""
        for node in nodes:
            self.boots[node] += 1
            self.type(node, f"systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1ms {line}")
        for node in nodes:
            self.has_booted(node)

    def has_booted(self, node: str) -> None:
        self.wait(lambda: self.pair.boots(node) >= self.boots[node], f"{node} boots")
        self.wait(lambda: self._disks(node).count(" ro:") == len(VMS) * self.pair.volumes, f"DRBD is up on {node}")

    def _disks(self, node: str) -> str:
        return (self.pair.files(node, ["/proc/drbd"]) or {}).get("/proc/drbd", "")

    def takes_for_dead(self, node: str) -> None:
        self.until(node, "kc-quorum | grep -q 'is dead'")

    # The resync

    def hold(self, held: bool) -> None:
        """In the files, so that it survives a boot."""
        for vm in VMS:
            text = setup.drbd_resource(vm, virtual.DISKS[vm], self.pair.volumes)
            for node in NODES:
                self.pair.write(node, f"/etc/drbd.d/{vm}.res", text.replace("internal;", f"internal; {HELD}", held))
        rate = "--c-plan-ahead=0 --resync-rate=" + ("1k" if held else "10M")
        self.pair.both(f"sync; for vm in {' '.join(VMS)}; do drbdadm disk-options {rate} $vm/0; done", SLOW)

    def new_disk(self, *vms: str) -> None:
        """Under these guests, or under all."""
        self.gather(dict.fromkeys(vms or VMS, GOOD))
        self.hold(True)
        for vm in vms or VMS:
            wipe = f"dd if=/dev/zero of=$disk bs=1M count={virtual.GUEST_MIB} oflag=direct"
            self.type(BAD, f"flock /run/kisscluster/lock/{vm} sh -c 'drbdadm detach {vm} && for disk in /dev/vg0/{vm}*;"
                           f" do {wipe}; done && drbdadm create-md --force {vm}' > /dev/null 2>&1 && kc-adjust -q {vm}")
        self.resyncs()

    def crash(self) -> None:
        self.go_home()
        self.is_green()
        self.hold(True)
        self.power_off(BAD)
        self.writes(GOOD)
        self.power_on(BAD)
        self.resyncs()

    def is_partly_resynced(self) -> bool:
        found = self._disks(BAD)
        done = found.count("cs:Connected"), found.count("ds:UpToDate/UpToDate")
        return found.count("cs:SyncTarget") == len(VMS) and done == 2 * (len(VMS) * (self.pair.volumes - 1),)

    def resyncs(self) -> None:
        self.wait(self.is_partly_resynced, "only the first volumes are being resynced")
        virtual.steady(self.pair)
        self.begun = time.monotonic()

    def still_resyncs(self) -> None:
        """No guest has run on an incomplete copy, or has lost a write. The resync is the only problem left."""
        self.writes(GOOD)
        self.wait(self.is_partly_resynced, "the resync continues")
        assert not [vm for vm in VMS if self.pair.dots(vm).after(self.begun, BAD)]
        assert all(self.pair.acknowledged(vm) <= self.pair.counter(GOOD, vm) for vm in VMS)
        assert {node: self.pair.boots(node) for node in NODES} == self.boots, "a node has reset itself"
        virtual.steady(self.pair)
        other_problems = "kc-status | grep '^!' | grep -v '.resync.$'"
        self.pair.both(f"{healthy_pair.FORGET}; while {other_problems}; do sleep 2; done", SLOW)

    def finish(self) -> None:
        """The resync ends, and nothing else is typed."""
        self.hold(False)
        self.is_whole()

    def is_green(self) -> None:
        """The deaths of earlier tests do not count."""
        self.pair.both(f"{healthy_pair.FORGET}; true", SLOW)
        for node in NODES:
            self.until(node, f"test $(ls /run/kisscluster/even | wc -l) = {len(VMS)} && kc-status -q")

    def is_whole(self) -> None:
        self.is_green()
        assert has_all_writes(self.pair)
        self.wait(lambda: all(map(self.pair.has_equal_copies, VMS)), "the copies are equal")
        assert {node: self.pair.boots(node) for node in NODES} == self.boots, "a node has reset itself"

    # Tools

    def upgrade(self, node: str) -> None:
        self.pair.write(node, "/root/new", base64.b64encode(package.deb().read_bytes()).decode())
        self.type(node, "base64 -d /root/new > /root/new.deb && dpkg --force-confold -i /root/new.deb && sync")
        virtual.steady(self.pair)

    def ask(self, node: str, verb: str, request: object) -> dict[str, Any]:
        return playbook.ask_node(self.pair, SLOW * self.pair.slower, node, verb, request)

    def configure(self, folder: Path, sizes: dict[str, str]) -> playbook.Run:
        """The planner and the steps of kc-configure, for these guests and their `disks`. The nodes have no Ansible."""
        (folder / "vm").mkdir(parents=True, exist_ok=True)
        for vm, disks in sizes.items():
            settings = setup.vm_conf(vm, **self.pair.guests).replace(" = ", ": ")
            (folder / f"vm/{vm}.yml").write_text(f"{settings}disks: [{disks}]\n")
        with ThreadPoolExecutor(len(NODES)) as pool:
            done = playbook.play(self.ask, NODES, folder, list(sizes), each=pool.map)
        print(*done.lines, *done.errors, sep="\n")
        return done

"""One simulated machine: its files, its processes, its kernel and its guests, on and off."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from greenlet import getcurrent

from kisscluster.base.config import load, load_vms
from kisscluster.base.finding import finding
from kisscluster.base.run import Completed
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe.disk_requests import Waiting
from tests.scenario.language import NETWORKS, NODES
from tests.scenario.sim import commands, heartbeat
from tests.scenario.sim.clock import Clock, Life, Task, end, hang, wake
from tests.scenario.sim.disks import Side
from tests.scenario.sim.drbdadm import drbdadm
from tests.scenario.sim.guests import Guest
from tests.scenario.sim.state_in_memory import StateInMemory
from tests.scenario.sim.state_on_disk import StateOnDisk
from tests.scenario.sim.units import FLAGS, HOUSEKEEPING, Units

if TYPE_CHECKING:
    from tests.scenario.sim.world import World


NETWORK_UP = 0.8  # of the time that booting takes: firmware and boot loader answer no ping
KERNEL_BEGINS = 0.75
# A server's boot. The parts of its self-test at which the storage cable goes down and up
BLINKS = (0.1, 0.3, 0.6)
LINUX, NETWORKING = 25.0, 1.0  # seconds before the end at which the kernel begins, and at which it gets its addresses
LINK_UP = (2.0, 8.0)  # seconds from then until a card has a link
POLL = 0.25  # seconds between two looks of a process that waits for a disk
QEMU_MEMORY = 64  # MiB
UNREADY = {"times out": finding("unready:late", error="no answer in 30 s"), "fails": finding("unready:bridge", "br1")}
OPEN_DISK = ("adjust", "attach", "get-gi", "invalidate", "apply-al", "set-gi")  # these use a detached disk
WAIT_WITH_LOCK = ("adjust", "attach", "disconnect", "outdate")  # while these wait for a disk, all of drbdadm waits


class Machine:
    """A node."""

    def __init__(self, world: World, name: str, file: str) -> None:
        self.world: World = world
        self.name: str = name
        self.config = load(file, mine=name)
        self.vms = {vm.name: vm for vm in load_vms(self.config)[0]}
        self.clock: Clock = world.clock
        self.peer = NODES[1 - NODES.index(name)]
        self.step = 0.0  # what somebody set the wall clock forward by
        self.slow = 0.0  # seconds that a sync takes on a slow disk
        self.system_disk_hangs = False
        self.drbd_waits_for: Side | None = None
        self.memory: int = 256 * 1024 if world.loads else 1024  # MiB
        self.is_small = False  # it cannot hold all guests, and reports its memory
        self.rehearsals: dict[str, str] = {}  # by guest: times out, fails or passes
        self.upsmon_conf: str = ""
        self.boot_time = 0.0  # seconds, for a server; 0: the quick boot of `Pace`
        self.guests: dict[str, Guest] = {}
        self.resets = 0
        self.looks = 0
        self.var = StateOnDisk(self.wall, lambda: self.now, self.clock.sleep, self._var_changed)
        self.var.writable = self._wait_for_system_disk
        self.life = Life()
        self.life.over = True
        self.answers_pings = False
        self.daemon: Any = None

    # Power

    @property
    def on(self) -> bool:
        return not self.life.over

    @property
    def is_booting(self) -> bool:
        """Only a server: nobody can log in yet."""
        return bool(self.boot_time) and self.on and not self.units.target

    def boot(self) -> None:
        """Switch it on."""
        self.life = Life()
        self.run = StateInMemory("/run/kisscluster", self.wall, self.clock.sleep, self._run_changed)
        self.run.pause = self.var.pause = self.world.between
        self.run.flagged = self._woken
        self.woken = False  # kc-failover is to look, and has not begun to
        self.sync_takes(self.slow)
        self.var.locks.clear()
        for side in self.sides():
            side.missing = side.is_late
        self.guests = {}
        self.links: deque[tuple[float, str]] = deque(maxlen=32)  # what stood in that file, from when on
        self.logged: dict[str, str] = {}  # the last line about each subject since it booted
        self.bell: Any = None
        self.before_halt: Callable[[], None] = lambda: None  # a judge's look
        self.units = Units(self)
        self.answers_pings = False
        if self.boot_time:
            self._boot_server()
            return
        self.began = self.clock.now + KERNEL_BEGINS * self.world.pace.boot
        self.world.rechecked()
        self.clock.after(NETWORK_UP * self.world.pace.boot, self.life, self._network_up)
        self.clock.after(self.world.pace.boot, self.life, self._booted)

    def _boot_server(self) -> None:
        wires, after = self.world.networks, self.clock.after
        self_test = max(KERNEL_BEGINS * self.boot_time, self.boot_time - LINUX)
        self.began = self.clock.now + self_test
        for part in BLINKS:
            after(part * self_test, self.life, wires.lose_carrier, self.name, "storage")
        for network in NETWORKS:
            after(0 if network == "storage" else self_test, self.life, self._link, network, False)
            after(self.boot_time - NETWORKING + self.world.rng.uniform(*LINK_UP), self.life, self._link, network, True)
        after(self.boot_time - NETWORKING, self.life, self._network_up)
        after(self.boot_time, self.life, self._booted)

    def _link(self, network: str, up: bool) -> None:
        wires = self.world.networks
        if up:
            wires.unlinked.discard((self.name, network))
        else:
            wires.unlinked.add((self.name, network))
            wires.lose_carrier(self.name, network)
        self.world.rechecked()

    def _network_up(self) -> None:
        self.answers_pings = True

    def _booted(self) -> None:
        self.log("has booted")
        self.units.start_target()
        self.rehearse()

    def rehearse(self) -> None:
        """What kc-rehearse would publish."""
        with suppress(OSError):
            if self.is_small:
                self.run.write("local/memory", f"{self.memory} 0")
            for vm, result in self.rehearsals.items():
                if result in UNREADY:
                    self.run.write(f"local/unready/{vm}", str(UNREADY[result]))
                else:
                    self.run.remove(f"local/unready/{vm}")

    def has_room_for(self, *more: str) -> bool:
        """Beside the guests that it runs."""
        need = sum(self.vms[vm].memory + QEMU_MEMORY for vm in {*self.guests, *more})
        return not self.is_small or need <= self.memory - self.config.reserve

    def can_start(self, vm: str) -> bool:
        # Exception "no room"
        return self.rehearsals.get(vm) != "fails" and self.has_room_for(vm)

    def off(self, why: str) -> None:
        """The power is gone."""
        if self.life.over:
            return
        self.log(why)
        end(self.clock, self.life)
        for name in self.var.lose_power():
            self.note(f"loses the unsynced change of /var/{name}")
            if name.startswith("ahead/"):  # the peer may have heard of it
                self.world.judge.unmarked_at[name.removeprefix("ahead/"), self.name] = self.world.now
        self.system_disk_hangs, self.drbd_waits_for = False, None
        for side in self.sides():
            side.gone()
        self.world.rechecked()

    def halt(self) -> None:
        """The end of a clean shutdown."""
        self.before_halt()
        self.var.sync_all()
        self.off("has shut down")

    def reset(self) -> None:
        """Called by the process that resets this machine."""
        self.resets += 1
        if self.clock_task().program == "kc-heartbeat":
            self.world.hangs.reset(self)
            self.world.harm.reset_for_disk(self)
        else:
            self.world.judge.reset(self)
        self.clock.after(0, None, self._reset, self.life)
        self.clock.wait()

    def _reset(self, life: Life) -> None:
        if self.life is life:
            self.off("resets itself")
            self.boot()

    def sync_takes(self, seconds: float) -> None:
        """On a slow disk; 0 is one as any other."""
        self.slow = seconds
        self.var.sync_seconds = seconds or self.world.pace.sync

    def _wait_for_system_disk(self) -> None:
        while self.system_disk_hangs and isinstance(getcurrent(), Task):
            self.clock.sleep(POLL)

    @property
    def disk_troubled(self) -> bool:
        return self.system_disk_hangs or any(side.backing.troubled for side in self.sides())

    def outstanding(self) -> dict[int, Waiting]:
        """As cluster/observe/disk_requests.py. Each guest has a disk of its own, but slow ones share their time."""
        out = {}
        for minor, side in enumerate(self.sides()):
            backing, disk = side.backing, f"vd{chr(ord('b') + minor)}"
            if backing.queue:
                serves_others = backing.delay and not backing.hangs
                below = self.clock.now * len(self.sides()) // backing.delay if serves_others else backing.completed
                out[minor] = Waiting(str(backing.completed), [disk], {disk: str(below)})
        return out

    def hang(self) -> None:
        hang(self.life)
        self.world.rechecked()

    def wake(self) -> None:
        wake(self.clock, self.life)
        self.world.rechecked()

    # Clocks and the log

    def boottime(self) -> float:
        """No two looks at a clock see the same time."""
        self.looks += 1
        return self.clock.now + self.looks * 1e-9

    @property
    def now(self) -> float:
        """A look that no other look has to come before or after."""
        return self.clock.now

    def wall(self) -> float:
        return self.clock.now + self.step

    def log(self, line: str) -> None:
        self.world.log(self.name, line)

    def note(self, line: str) -> None:
        self.world.note(self.name, line.replace(os.path.dirname(self.config.file), "/etc/kisscluster"))

    def _run_changed(self, name: str) -> None:
        self.world.fact_changed(self, name)
        if name == "links":
            self.links.append((self.clock.now, self.run.peek(name) or ""))
        if name in FLAGS:
            self.units.flagged()
        elif name == HOUSEKEEPING and self.run.peek(name) is not None:
            self.units.keep_house()

    def _woken(self, name: str) -> None:
        self.woken |= name in FLAGS

    def _var_changed(self, name: str) -> None:
        self.world.fact_changed(self, f"/var/{name}")

    # The network and the kernel

    def network_of(self, address: str) -> str:
        return next(network for network in NETWORKS if self.config.me._asdict()[network] == address)

    def arrived(self, network: str, datagram: bytes, sender: tuple[str, int]) -> None:
        """A datagram for kc-heartbeat; a machine that stands still keeps what fits into its buffer."""
        if self.on and self.daemon and self.bell and self.units.heartbeat:
            self.daemon.sockets[network].queue.append((datagram, sender))
            self.bell.ring()

    def framed(self, frame: tuple[bytes, str, bytes]) -> None:
        """The same as a frame."""
        if self.on and self.daemon and self.bell and self.units.heartbeat:
            self.daemon.frames.queue.append(frame)
            self.bell.ring()

    def sides(self) -> list[Side]:
        return [mirror.sides[self.name] for mirror in self.world.mirrors.values()]

    def kernel(self) -> dict[str, Drbd]:
        found = {side.mirror.name: side.drbd() for side in self.sides()}
        return {name: drbd for name, drbd in found.items() if drbd is not None}

    # Processes

    def clock_task(self) -> Task:
        task = getcurrent()
        assert isinstance(task, Task)
        return task

    def program(self, argv: tuple[str, ...], ended: Callable[[Any], object], seconds: float | None = None) -> Task:
        """A new process that runs one of the commands; `ended` gets its exit status, None where it was killed."""
        def body() -> int:
            self.clock.sleep(self.world.pace.start() if seconds is None else seconds)
            self._wait_for_system_disk()
            if argv[0] == "kc-heartbeat":
                return heartbeat.run(self)
            return commands.start(commands.PROGRAMS[argv[0]])
        task = self.clock.spawn(self.life, body, ended)
        task.owner, task.program, task.argv = self, argv[0], argv[1:]
        return task

    def execute(self, argv: tuple[str, ...], timeout: float) -> Completed:
        """A child of the current process, waited for."""
        if argv[:2] == ("drbdadm", "sh-ll-dev"):
            side = self.world.mirrors[argv[-1].removesuffix("/0")].sides[self.name]
            return Completed(0, "/dev/null/missing" if side.missing else "/dev/null", "")
        if argv[0] == "drbdadm" and argv[1] in ("sh-dev", "dump", "role", "new-resource", "new-minor"):
            return Completed(0, "", "")  # its files are good, and have one volume
        if argv[-2:-1] == ("set-gi",):
            argv = ("drbdadm", "set-gi", argv[-3], argv[-1])
        if argv[0] == "drbdadm":
            argv = (*argv[:-1], argv[-1].removesuffix("/0"))
        if argv[-1] == "kc-notify.service":  # it shares the time of the call before it
            return self.units.systemctl(argv[1:], timeout)
        called = self.now
        self._wait_for_system_disk()
        self.world.between(argv[0])
        self.world.action(self)
        if argv[0] == "drbdadm":
            side = self.world.mirrors[argv[-1]].sides[self.name]
            # At a boot, get-gi and adjust share the time of one call: scenarios aim at races of hundredths
            if argv[1] not in ("adjust", "attach") or side.drbd():
                self.clock.sleep(self.world.pace.tool())
            # The kernel changes the role before it writes the meta-data, unless another command holds its lock
            acts_first = argv[1] == "primary" and side.backing.hangs and self.drbd_waits_for is None
            early = self._drbdadm(*argv[1:]) if acts_first else None
            if not self._drbd_answers(argv[1], side, timeout):
                return Completed(124, "", f"drbdadm: did not end within {timeout:g} s")
            return early or self._drbdadm(*argv[1:])
        if argv[0] == "systemctl":
            self.clock.sleep(self.world.pace.tool() / 2)
            return self.units.systemctl(argv[1:], timeout)
        if argv[:2] == ("/bin/sh", "-c"):
            if self.now - called >= timeout:  # base/run.py counts the wait for the program's start too
                return Completed(124, "", f"/bin/sh: did not end within {timeout:g} s")
            return self.world.fence(self, argv[2], called)
        return Completed(0, "", "")

    def _drbd_answers(self, verb: str, side: Side, timeout: float) -> bool:
        """Wait as drbdadm does for a disk that hangs."""
        is_detached = side.state is not None and not side.state.has_disk
        own = [] if verb == "net-options" or (is_detached and verb not in OPEN_DISK) else [side]
        if own and side.backing.hangs:
            side.backing.request(self.life, lambda: None)
            if verb in WAIT_WITH_LOCK:
                self.drbd_waits_for = side
        limit = self.clock.now + timeout
        while any(each and each.backing.hangs for each in (*own, self.drbd_waits_for)):
            if self.clock.now >= limit:
                return False
            self.clock.sleep(POLL)
        self.drbd_waits_for = None
        return True

    def _drbdadm(self, *words: str) -> Completed:
        return drbdadm(self.world.mirrors[words[-1]].sides[self.name], self.life, *words[:-1])

    # What units run beside the commands

    def post(self, vm: str, result: str, status: int, after: Callable[[], object]) -> None:
        """ExecStopPost= of kc-vm@VM."""
        task = self.program(("kc-vm-stop", "--ended", vm), lambda _: after())
        task.environment = {"SERVICE_RESULT": result, "EXIT_STATUS": str(int(status))}

    def failed(self, vm: str) -> None:
        """kc-vm-failed@VM."""
        self.run.write(f"local/failed/{vm}", "")
        self.run.remove(f"local/running/{vm}")
        self.run.flag("wake/failover")

    def handler(self, side: Side, name: str, done: Callable[[int], object]) -> None:
        """One of DRBD's handlers, called by the kernel."""
        vm = side.mirror.name
        if name == "fence-peer":
            asked = f"lock/asked:{vm}"  # drbd/drbdadm
            self.run.locks[asked] = side

            def answered(status: int | None) -> None:
                self.run.locks.pop(asked, None)
                self.log(f"{vm}: kc-fence-peer ends with {status}")
                done(137 if status is None else status)
            self.program(("kc-fence-peer", vm), answered, self.world.pace.start() + self.world.pace.tool())
        elif name == "before-resync-target":
            done(1 if self.var.has(f"ahead/{vm}") else 0)
        else:
            if name == "split-brain":
                self.var.write(f"split-brain/{vm}", "")
            if name != "after-resync-target":
                self.units.raise_flag("failover")

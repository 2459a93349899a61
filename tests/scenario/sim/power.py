"""A simulated pair on one UPS or two: batteries, outlets, firmware, NUT, and the real kc-power."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from kisscluster.base.run import Completed
from tests.scenario.language import NODES
from tests.scenario.sim.machine import Machine
from tests.scenario.sim.world import World

STEP = 0.5  # seconds between two looks at batteries and outlets
DELAY = 8.0  # battery_delay
TIMER_FIRST, TIMER = 2.0, 10.0  # kc-power.timer
POLLFREQ, HOSTSYNC, DEADTIME = 5.0, 15.0, 15.0  # upsmon's defaults
OWN_LOAD = 0.2  # of the UPS and the switch; a node draws 1
RECHARGE = 3.0  # per second
LOW = 45.0  # battery.runtime.low, in seconds
STOP_TIMEOUTS = {"web1": 2, "web2": 16}  # so that one node needs much longer than the other
UPSMON_CONF = 'MONITOR ups@somewhere 1 user password {}\nSHUTDOWNCMD "/usr/bin/kc-power --low"\n'


@dataclass
class Ups:
    """The first of its nodes has the cable, and runs upsd. A charge of 1 feeds one node for a second."""

    nodes: tuple[str, ...]
    capacity: float = 1000.0
    charge: float = 1000.0
    off_delay: float = 5.0
    cycles: bool = True  # it cuts its outlets on request even if the power is back
    mains: bool = True
    outlets: bool = True
    cuts_at: float = 0.0
    load: float = OWN_LOAD
    more: str = ""  # further words of its status
    was_low: bool = False
    enough: bool = True  # when the power last failed, its charge was enough for a shutdown

    @property
    def low(self) -> bool:
        return self.charge / self.load < LOW

    def fail(self) -> None:
        self.mains, self.enough = False, self.charge >= LOW * (OWN_LOAD + len(self.nodes))


class PoweredMachine(Machine):
    """A node with NUT and the units of kc-power."""

    world: PoweredWorld

    def boot(self) -> None:
        super().boot()
        self.upsd = self.forced = self.logged_in = self.killpower = self.stopping = False
        self.last_status, self.last_answer, self.critical = "OL", self.clock.now, 0.0
        self.upsmon_log: list[str] = []
        self.upsmon_runs, self.requested = True, False

    @property
    def ups(self) -> Ups:
        return next(ups for ups in self.world.upses if self.name in ups.nodes)

    @property
    def server(self) -> PoweredMachine:
        return self.world.node(self.ups.nodes[0])

    def _booted(self) -> None:
        self.log("has booted")
        self.upsmon_conf = UPSMON_CONF.format("primary" if self.server is self else "secondary")
        self.upsd = self.server is self
        self.clock.after(self.world.rng.uniform(0, POLLFREQ), self.life, self._upsmon)
        if self.var.peek("power/hold") is None:
            self._start()
        else:
            self.program(("kc-power", "--boot"), self._start)

    def _start(self, _: object = None) -> None:
        if not self.stopping:
            self.units.start_target()
            self.clock.after(TIMER_FIRST, self.life, self._tick)

    def _tick(self) -> None:
        if not self.stopping:
            self.units.oneshot("kc-power", (), lambda _: self.clock.after(TIMER, self.life, self._tick))

    def status(self) -> str:
        """ups.status, or "" if upsd does not answer."""
        ups, server = self.ups, self.server
        if not (server.on and server.upsd):
            return ""
        words = {"FSD": server.forced, "OL": ups.mains, "OB": not ups.mains, "LB": ups.low, ups.more: bool(ups.more)}
        return " ".join(word for word, shown in words.items() if shown)

    def _upsmon(self) -> None:
        """As upsmon(8) describes it, with FINALDELAY 0. It gives a UPS in BYPASS up as version 2.8.1 does."""
        if self.stopping:
            return
        now, status = self.clock.now, self.status()
        if self.logged_in or status:
            self.logged_in = bool(status)
        if status:
            self.last_status, self.last_answer = status, now
        words = self.last_status.split()
        low = "OB" in words and ("LB" in words or now - self.last_answer > DEADTIME)
        self.critical = (self.critical or now) if low else 0.0
        if gives_up := not status and "BYPASS" in words:
            self.upsmon_log.append("UPS was last known to be on BYPASS and is not communicating, assuming dead")
        if self.server is self and (low or gives_up or self.requested):
            self.forced = True
            self._sync(now + HOSTSYNC)
        elif "FSD" in words or gives_up or self.requested or (low and now - self.critical > HOSTSYNC):
            self._shutdown_command()
        else:
            self.clock.after(POLLFREQ, self.life, self._upsmon)

    def _sync(self, end: float) -> None:
        others = [self.world.node(name) for name in self.ups.nodes[1:]]
        if self.upsd and self.clock.now < end and any(other.on and other.logged_in for other in others):
            self.clock.after(0.25, self.life, self._sync, end)
        else:
            self.killpower = True
            self._shutdown_command()

    def _shutdown_command(self) -> None:
        self.logged_in = self.upsmon_runs = False
        self.ups.was_low = True
        self.program(("kc-power", "--low"), lambda _: None)

    def _restart(self, units: tuple[str, ...]) -> None:
        if "nut-server.service" in units:
            self.forced = False
        if "nut-monitor.service" in units:
            self.killpower, self.last_status, self.upsmon_log = False, "OL", []
            if not self.upsmon_runs:
                self.upsmon_runs = True
                self.clock.after(1.0, self.life, self._upsmon)

    def _upsc(self, *arguments: str) -> Completed:
        if not self.status():
            return Completed(1, "", "Error: Connection failure")
        if "-c" in arguments:
            clients = [node for node in map(self.world.node, self.ups.nodes) if node.on and node.logged_in]
            return Completed(0, "".join(f"{node.config.me.storage}\n" for node in clients), "")
        return Completed(0, f"ups.delay.shutdown: {self.ups.off_delay:.0f}\nups.status: {self.status()}\n", "")

    def execute(self, argv: tuple[str, ...], timeout: float) -> Completed:
        if argv[0] == "upsc":
            return self._upsc(*argv[1:])
        if argv == ("upsmon", "-c", "fsd"):
            self.requested = True
            self.upsmon_log.append("Signal 10: User requested FSD")
            return Completed(0, "", "")
        if argv[0] == "journalctl":
            return Completed(0, "\n".join(self.upsmon_log), "")
        if argv[0] == "systemctl" and "try-restart" in argv:
            self._restart(argv)
            return Completed(0, "", "")
        if argv[0] == "systemctl" and argv[-1] in ("reboot", "poweroff"):
            if not self.stopping:
                self.stopping, self.logged_in = True, False
                self.clock.after(0.05, self.life, self._shut_down, argv[-1])
            return Completed(0, "", "")
        if argv[-1] == "power_on":
            peer = self.world.node(self.peer)
            self.clock.after(0, None, peer.switch_on)
            return Completed(0 if peer.ups.outlets else 1, "", "")
        return super().execute(argv, timeout)

    def _shut_down(self, how: str) -> None:
        """kc-power-leave.service really waits alongside the guests, which takes no longer than after them."""
        self.log(f"begins its {how}")
        self.world.ends.append((self.name, how))

        def end(_: object = None) -> None:
            self.clock.after(1.0, self.life, self._end, how)
        if self.units.target:
            self.units.shut_down(lambda: self.program(("kc-power", "--leave", "--timeout", "600"), end))
        else:
            end()

    def _end(self, how: str) -> None:
        if self.killpower and not self.ups.cuts_at:
            self.ups.cuts_at = self.clock.now + self.ups.off_delay
        self.clock.after(0, None, self._gone, how)

    def _gone(self, how: str) -> None:
        self.halt()
        if how == "reboot":
            self.switch_on()

    def switch_on(self) -> None:
        if self.ups.outlets and not self.on:
            self.boot()

    def off(self, why: str) -> None:
        """A guest may lose its power only if the battery was too empty from the start."""
        if self.on and self.guests and (self.ups.charge > 0 or self.ups.enough):
            self.world.violated(f"{', '.join(self.guests)} still ran: {self.name} {why}")
        super().off(why)


class PoweredWorld(World):
    """The switch hangs on the last UPS."""

    machine_type = PoweredMachine

    def __init__(self, upses: list[Ups], power_on: bool, fenced: bool, seed: int) -> None:
        settings = {"settle": "3", "failback_after": "4", "interval": "1", "deadtime": "4", "battery_delay": str(DELAY),
                    "power_on": "power_on" if power_on else "", **({"fence_timeout": "10"} if fenced else {})}
        self.upses, self.power_on = upses, power_on
        self.ends: list[tuple[str, str]] = []
        self.switch_boot = self.switch_at = 0.0
        super().__init__(settings, fences=dict.fromkeys(NODES, "works") if fenced else None, seed=seed,
                         vm_settings={vm: {"stop_timeout": str(seconds)} for vm, seconds in STOP_TIMEOUTS.items()})
        self.fast()
        self.stagger = seed * 1.7 % 5
        self.begin()
        self.clock.after(STEP, None, self._drain)

    def battery_is_low(self) -> bool:
        """Or upsmon has forced a shutdown."""
        return any(how == "reboot" for _, how in self.ends)

    def node(self, name: str) -> PoweredMachine:
        machine = self.machines[name]
        assert isinstance(machine, PoweredMachine)
        return machine

    def _drain(self) -> None:
        for ups in self.upses:
            ups.load = OWN_LOAD + sum(self.node(name).on for name in ups.nodes)
            drain = ups.load if ups.outlets else 0.0
            change = RECHARGE if ups.mains else -drain
            ups.charge = min(ups.capacity, max(0.0, ups.charge + change * STEP))
            cut_due = 0 < ups.cuts_at <= self.clock.now
            if cut_due:
                ups.cuts_at = 0.0
            obeys = cut_due and (ups.cycles or not ups.mains)
            is_empty = not ups.mains and not ups.charge
            if ups.outlets and (obeys or is_empty):
                self._outlets(ups, False)
            elif ups.mains and not ups.outlets:
                self._outlets(ups, True)
        if 0 < self.switch_at <= self.clock.now:
            self.networks.switch, self.switch_at = True, 0.0
        self.clock.after(STEP, None, self._drain)

    def _outlets(self, ups: Ups, on: bool) -> None:
        self.note("ups", f"the outlets of {' and '.join(ups.nodes)} are {'on' if on else 'off'}")
        ups.outlets = on
        if ups is self.upses[-1]:
            self.networks.switch, self.switch_at = False, self.clock.now + self.switch_boot if on else 0.0
        for machine in map(self.node, ups.nodes):
            if on:
                firmware = self.rng.uniform(0, self.rng.choice((10, 10, 70)))
                self.clock.after(firmware, None, machine.switch_on)
            else:
                machine.off("has no power")

    def until(self, condition: Callable[[], Any], seconds: float) -> bool:
        """Time passes until it holds, something is violated, or the time is up."""
        end = self.now + seconds
        while not (self.judge.found or condition()):
            if self.now >= end:
                return False
            self.run(min(1.0, end - self.now + 1e-6))
        return True

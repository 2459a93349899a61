"""What the commands find on a machine without being handed it, each replaced once, where it stands."""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable
from contextlib import nullcontext
from time import gmtime, strftime
from types import ModuleType
from typing import TYPE_CHECKING, Any

from greenlet import getcurrent

from kisscluster.base import clock, config, link_speed
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.finding import Finding, finding
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Run
from kisscluster.cluster.act import confine, starting
from kisscluster.cluster.commands import kc_failover
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.for_tools import empty_disk, hooks
from kisscluster.cluster.housekeeping import periodic
from kisscluster.cluster.migration import context, weighing
from kisscluster.cluster.observe import (
    disk_holders,
    disk_requests,
    kernel,
    last_good_config,
    migration_sizes,
    ports,
    state_files,
)
from kisscluster.cluster.observe.migration_sizes import Sample
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import agent, io_threads, kvm_cpu, multicast, qemu, sockets, writeback, zstd
from kisscluster.power import nut
from kisscluster.recovery import kc_resolve
from tests.scenario.sim.clock import Task
from tests.scenario.sim.commands import here

if TYPE_CHECKING:
    from tests.scenario.sim.guests import Guest

PROCESSORS = 2
look = state_files.node_facts


def is_attached(volume: str) -> bool:
    disk = here().kernel().get(volume.partition("/")[0])
    return disk is not None and not disk.is_detached


@functools.cache
def digest(settings: config.Config) -> str:
    """A simulated node's files never change. Reading them at each look would take a tenth of a search."""
    return config.digest(settings)


def node_facts(place: LocalNode) -> NodeFacts:
    """The real look, with one at what a command believes."""
    machine, task = here(), getcurrent()
    began = machine.clock.now
    if getattr(task, "program", "") == "kc-failover":
        machine.woken = False
    facts = look(place)
    machine.world.deadlines.permissions.believed(machine, facts, began)
    return facts


class Process:
    """A guest's QEMU."""

    pid = -1  # no folder in /proc has its console's log

    def __init__(self, _: object, name: str) -> None:
        self.guest = here().guests.get(name)

    def gone(self, seconds: float) -> bool:
        machine = here()
        end = machine.boottime() + seconds
        while self.guest is not None and machine.guests.get(self.guest.name) is self.guest:
            if machine.boottime() >= end:
                return False
            machine.clock.sleep(min(0.1, max(0.001, end - machine.boottime())))
        return True

    def kill(self) -> None:
        if self.guest:
            self.guest.end(137)


class Qmp:
    """A conversation with a guest's QEMU."""

    def __init__(self, _: str, name: str, timeout: float) -> None:
        guest = here().guests.get(name)
        self.guest: Guest | None = guest
        end = here().boottime() + timeout

        def awaits_write() -> bool:
            return guest is not None and guest.status == "finish-migrate" and guest.asleep

        while awaits_write() and here().boottime() < end:  # it answers as soon as that has ended
            here().clock.sleep(0.01)
        if guest is None or guest.stopped or awaits_write():
            here().clock.sleep(end - here().boottime() if guest else 0.0)
            raise Failure(Exit.UNAVAILABLE, f"/run/kisscluster/vm/{name}/qmp: QEMU does not answer")

    def __enter__(self) -> Qmp:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def execute(self, command: str, **arguments: Any) -> dict[str, object]:
        """As much of it as the commands use."""
        guest = self.guest
        assert guest
        if command == "query-status":
            return {"status": guest.status}
        if command == "query-migrate":
            return guest.report()
        if command == "migrate-set-parameters":
            guest.parameters.update(arguments)
        for capability in arguments.get("capabilities", ()):
            if capability["capability"] == "multifd":
                guest.compressed = capability["state"]
        actions: dict[str, Callable[[], object]] = {
            "migrate": guest.migrate, "migrate_cancel": guest.cancel, "cont": guest.cont,
            "quit": lambda: guest.obey("quit"), "system_powerdown": lambda: guest.obey("system_powerdown")}
        if command == "system_powerdown" and here().clock_task().program == "kc-migrate":
            here().world.deadlines.stopped_by_us(here(), guest.name)
        if command in actions:
            actions[command]()
        return {}

    def request(self, command: str, _: object) -> None:
        assert self.guest and command == "block-set-write-threshold"
        self.guest.watched = here().now

    def items(self, command: str, **_: object) -> list[object]:
        """Nobody backs these guests up."""
        assert self.guest
        if command != "query-named-block-nodes" or not self.guest.watched:
            return []
        return [{"node-name": "variables", "write_threshold": int(not self.guest.wrote_variables())}]


def queue_samples(call: Call, place: LocalNode) -> None:
    """The guests with a size are weighed without delay, and without an error."""
    machine = here()
    if machine.world.loads:
        call.write(place.run, Run.QEMU, f"{machine.world.hardware.qemu}.0.0")
    for name, load in machine.world.loads.items():
        if name in machine.guests:
            call.write(place.run, Run.WEIGHT / name, str(Sample(0, 0.0, load.weight())))


def measure(_address: str, _port: int, _own: str) -> float:
    return here().world.hardware.speed if here().world.loads else 0.0


def why_unwritable(folder: str, nearly: bool = False) -> Finding:
    run = here().run
    return finding("state:full", folder) if run.full and folder == run.root else Finding()


def on_signal(act: Callable[[], None]) -> None:
    """What kc-migrate does when it is signalled."""
    task = getcurrent()
    assert isinstance(task, Task)
    task.signalled = act


def written(seconds: float, form: str = "%Y-%m-%d %H:%M") -> str:
    """The same in every time zone."""
    return strftime(form, gmtime(seconds))


PATCHES: dict[ModuleType, dict[str, Any]] = {
    clock: {"boottime": lambda: here().boottime(), "monotonic": lambda: here().boottime(),
            "format_time": written, "wall": lambda: here().wall(),
            "sleep": lambda seconds: here().clock.sleep(seconds)},
    config: {"hostname": lambda: here().name},
    kernel: {"read": lambda: here().kernel(), "memory": lambda: here().memory, "processors": lambda: PROCESSORS,
             "why_unwritable": why_unwritable, "drbd_version": lambda: "8.4.11", "is_attached": is_attached,
             "is_created": lambda name: here().world.mirrors[name].sides[here().name].state is not None,
             "processor": lambda: None, "interfaces_with": lambda file: [], "past_log": lambda: ""},
    kvm_cpu: {"supported_features": lambda: None},
    sockets: {"attached": lambda path: False},
    weighing: {"queue_samples": queue_samples},
    hooks: {"start_rehearsal_if_due": lambda call, place: None},
    last_good_config: {"save_config": lambda place, is_busy: True},  # it would write to the real /var
    disk_requests: {"outstanding": lambda: here().outstanding(),
                    "guests": lambda: dict(enumerate(here().world.mirrors))},
    link_speed: {"card_speed": lambda address: here().world.card if here().world.loads else 0, "measure": measure,
                 "serving": lambda address, port, client: nullcontext(True)},
    disk_holders: {"refusal": lambda name: ""},
    zstd: {"speed": lambda: here().world.hardware.compression if here().world.loads else 0},
    migration_sizes: {"resident": lambda pid: 0.0},
    state_files: {"node_facts": node_facts, "digest": digest},
    qemu: {"Process": Process, "connect": Qmp},
    empty_disk: {"is_empty": lambda name: False, "iso_of": lambda config, name: ""},
    starting: {"came_up_on_peer": lambda call, local, vm, timeout: True},  # there is no ssh
    kc_resolve: {"there": lambda call, local, *words: Completed(255, "", "there is no ssh")},
    agent: {"listens": lambda where: False},
    io_threads: {"reset_priority": lambda qmp: None},
    writeback: {"shorten": lambda runner: None},  # it would write to the real /proc
    multicast: {"ask": lambda interface, address: None},
    nut: {"configuration": lambda: here().upsmon_conf},
    kc_failover: {"fill_missing_cache": lambda call, place: None},  # it would write to the real /run
    # Nothing is filtered here. A further look or call would move the recorded faults off their races.
    confine: {"read_record": lambda call, name: {}},
    ports: {"wanted_table": lambda runner, config: ""},
    context: {"on_signal": on_signal},
    # what a node has against itself is no part of these stories
    periodic: {"publish_problems": lambda call, place: None, "config_digest": digest},
}
_replaced: list[tuple[ModuleType, str, object]] = []


@functools.cache
def install() -> None:
    """Until uninstall(). A module that imported one by name would keep the real one."""
    os.environ.pop("NOTIFY_SOCKET", None)
    for home, patches in PATCHES.items():
        for name, patch in patches.items():
            real = getattr(home, name)
            others = [module.__name__ for module in list(sys.modules.values()) if module is not home
                      and module.__name__.startswith("kisscluster.") and real in vars(module).values()]
            assert not others or patch is digest, f"{home.__name__}.{name}: imported by its name in {others}"
            setattr(home, name, patch)
            _replaced.append((home, name, real))


def uninstall() -> None:
    while _replaced:
        setattr(*_replaced.pop())
    install.cache_clear()

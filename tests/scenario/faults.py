"""The verbs of a scenario, on the virtual pair."""

from __future__ import annotations

import contextlib
import subprocess
import threading
import time
from collections.abc import Callable
from typing import cast

from tests.lab.net import Direction
from tests.lab.pair import NETWORKS, NODES, PRODUCTION, STORAGE, Network, wait
from tests.lab.progress import LabError
from tests.scenario.language import Step
from tests.scenario.view import SILENT, View

TYPED, APPEARS = 150.0, 8.0
MAIN = "systemctl show -P MainPID kc-heartbeat.service"
# the kernel starts it without naming the VM on its command line
HANDLER = """for pid in $(pgrep -f 'kc-fence-pee[r]'); do
  tr '\\0' '\\n' < /proc/$pid/environ | grep -qx DRBD_RESOURCE={vm} && kill -{signal} $pid && exit 0
done; exit 1"""
SIGNALS = {"kill": "KILL", "end": "TERM", "stop": "STOP", "continue": "CONT"}
RUN = "/run/kisscluster"  # a file system of its own
ADDRESSES = {"production": PRODUCTION, "storage": STORAGE}
# kc-night fails while /run is full, and its timer would start it again only after ten minutes
RETRY_NIGHT = "{ ! systemctl --quiet is-failed kc-night.service || systemctl --no-block start kc-night.service; }"


def fill(where: str, room: int = 64) -> str:
    """It may have gigabytes: it shrinks to what is used and some KiB, and a program's dump takes these."""
    size = f"$(($(df -k --output=used {where} | tail -1) + {room}))k"
    dump = f"{{ dd if=/dev/zero of={where}/dump bs=1k 2>/dev/null; true; }}"
    return f"mount -o remount,size={size} {where} && {dump}"


def free(where: str) -> str:
    return f"rm -f {where}/dump && mount -o remount,size=20% {where}"


class Faults:
    """The verbs of a scenario."""

    def __init__(self, view: View) -> None:
        self.view, self.pair = view, view.pair
        self.full: set[str] = set()
        self.hanging: set[str] = set()  # nodes with a disk that hangs
        self.lost: dict[tuple[str, Network], str] = {}  # the arguments with which ip(8) restores the address

    def do(self, step: Step) -> None:
        """One fault, or its repair."""
        names = dict.fromkeys(SIGNALS, "signal")
        method = getattr(self, "_" + names.get(step.verb, step.verb.replace(" ", "_")))
        method(*([step.verb] if step.verb in names else []), *step.words)

    def repair(self) -> None:
        """Whatever was left of them; also after a failure."""
        for node in list(self.hanging):
            with contextlib.suppress(LabError, OSError, KeyError):
                self._wake_disk(node)
        for node in list(self.view.hung):
            with contextlib.suppress(LabError, OSError, KeyError):
                self._wake(node)
        for node in NODES:
            for network in NETWORKS:
                with contextlib.suppress(LabError, OSError, KeyError):
                    self.pair.cable(node, network, True)
        for node in list(self.full):
            with contextlib.suppress(AssertionError, *SILENT):
                self._free_run(node)
        for node, network in list(self.lost):
            with contextlib.suppress(AssertionError, *SILENT):
                self._restore_address(node, network)
        self.pair.net.heal()

    def cut(self, node: str) -> bool:
        """The power strip is asked to switch a node off; was it on?"""
        on = self.pair.is_on(node)
        if on:
            self._power_off(node)
        return on

    # Machines

    def _power_off(self, node: str) -> None:
        self.pair.power_off(node)
        self.view.hung.discard(node)

    def _power_on(self, node: str) -> None:
        self.view.expected[node] += 1
        self.pair.power_on(node)

    def _panic(self, node: str) -> None:
        self.view.expected[node] += 1
        command = "setsid sh -c 'sleep 0.1; echo c > /proc/sysrq-trigger' < /dev/null > /dev/null 2>&1 &"
        self.pair.run(node, command)

    def _hang(self, node: str) -> None:
        self.view.hung.add(node)
        self.pair.pause(node)

    def _wake(self, node: str) -> None:
        self.view.woken.append((time.monotonic(), node))
        self.pair.resume(node)
        self.view.hung.discard(node)

    def _reboot(self, node: str) -> None:
        look = self.view.look(node)
        assert look, f"{node} answers nothing"
        self.view.expected[node] += 1
        with contextlib.suppress(subprocess.SubprocessError):
            self.pair.run(node, "systemctl reboot --no-block", check=False)
        bound = self.view.timing.bound(APPEARS)
        wait(lambda: self._leaves(node, look.boot), bound, f"{node} begins to shut down", 0.2)

    def _leaves(self, node: str, boot: str) -> bool:
        look = self.view.look(node)
        return look is None or look.boot != boot or "local/leaving" in look.marks

    # Networks

    def _unplug(self, node: str, network: Network) -> None:
        self.pair.cable(node, network, False)

    def _plug(self, node: str, network: Network) -> None:
        """The storage link is one cable, whichever end a scenario names."""
        for end in NODES if network == "storage" else [node]:
            self.pair.cable(end, network, True)

    def _drop(self, node: str, network: Network, direction: str) -> None:
        self.pair.net.silence(node, network, True, cast(Direction, direction or "both"))

    def _filter(self, node: str, network: Network, direction: str) -> None:
        self.pair.net.firewall(node, network, True, cast(Direction, direction or "both"))

    def _lose_address(self, node: str, network: Network) -> None:
        found = self.pair.run(node, f"ip -o -4 address show to {ADDRESSES[network][node]}").stdout.split()
        assert found, f"{node} has no address in the {network} network"
        _, device, _, address, *_ = found
        self.lost[node, network] = f"{address} dev {device}"
        self.pair.run(node, f"ip address delete {self.lost[node, network]}")

    def _restore_address(self, node: str, network: Network) -> None:
        # a node that has booted meanwhile has it already
        self.pair.run(node, f"ip address replace {self.lost[node, network]}")
        del self.lost[node, network]

    def _delay(self, node: str, network: Network, seconds: str) -> None:
        self.pair.net.spoil(node, network, "delay", float(seconds))

    def _duplicate(self, node: str, network: Network) -> None:
        self.pair.net.spoil(node, network, "duplicate")

    def _reorder(self, node: str, network: Network) -> None:
        self.pair.net.spoil(node, network, "reorder")

    def _narrow(self, node: str, network: Network) -> None:
        self.pair.net.narrow(node, network, True)

    def _pass(self, node: str, network: Network) -> None:
        self.pair.net.silence(node, network, False)
        self.pair.net.firewall(node, network, False)
        self.pair.net.narrow(node, network, False)
        self.pair.net.mend(node, network)

    def _part(self, network: Network) -> None:
        self.pair.net.part(network, True)

    def _join(self, network: Network) -> None:
        self.pair.net.part(network, False)

    def _switch(self, state: str) -> None:
        self.pair.switch(state == "on")

    def _ping_address(self, state: str) -> None:
        self.pair.net.ping_address(state == "on")

    # Processes

    def _signal(self, verb: str, node: str, process: str, vm: str) -> None:
        """The process must be there, at once or soon: a fault that hit nothing proves nothing."""
        commands = {
            "kc-heartbeat": f"pid=$({MAIN}) && test \"$pid\" != 0 && kill -{SIGNALS[verb]} $pid",
            "qemu": f"kill -{SIGNALS[verb]} $(cat /run/kisscluster/vm/{vm}/pid)",
            **{name: f"pid=$(systemctl show -P {which} {name}@{vm}) && test \"$pid\" != 0 && kill -{SIGNALS[verb]} $pid"
               for name, which in (("kc-migrate", "MainPID"), ("kc-promote", "ControlPID"))},
            "kc-fence-peer": HANDLER.format(vm=vm, signal=SIGNALS[verb])}
        if node in self.view.hung:
            self.pair.machines[node].queue(commands[process])
            return
        bound = self.view.timing.bound(APPEARS)
        wait(self._runs(node, commands[process]), bound, f"{process} {vm} runs on {node}", 0.05)

    def _runs(self, node: str, command: str) -> Callable[[], bool]:
        return lambda: self.pair.run(node, command, check=False).returncode == 0

    # The rest of a machine

    def _fail_disk(self, node: str, vm: str) -> None:
        self.pair.fail_disk(node, vm, True)

    def _mend_disk(self, node: str, vm: str) -> None:
        self.pair.fail_disk(node, vm, False)

    def _replace_disk(self, node: str, vm: str) -> None:
        self.pair.fail_disk(node, vm, False, empty=True)

    def _hang_disk(self, node: str, vm: str) -> None:
        """Until `wake disk`, or until the node resets itself and with it its controller."""
        self.pair.hang_disks(node, vm, True)
        if not vm:
            self.view.hung.add(node)  # no program starts there
        self.hanging.add(node)
        threading.Thread(target=self._wake_at_reset, args=(node, self.pair.boots(node)), daemon=True).start()

    def _wake_at_reset(self, node: str, boots: int) -> None:
        while node in self.hanging:
            if self.pair.boots(node) > boots:
                self._wake_disk(node)
            time.sleep(self.view.timing.poll)

    def _wake_disk(self, node: str) -> None:
        self.hanging.discard(node)
        self.view.hung.discard(node)
        if self.pair.is_on(node):
            self.pair.hang_disks(node, "", False)

    def _fill_run(self, node: str) -> None:
        self.full.add(node)
        self.pair.run(node, fill(RUN))

    def _free_run(self, node: str) -> None:
        self.pair.run(node, f"{free(RUN)} && {RETRY_NIGHT}")
        self.full.discard(node)

    def _clock(self, node: str, seconds: str) -> None:
        self.pair.run(node, f"date -s @$(($(date +%s) {seconds[0]} {seconds[1:]}))")

    # People

    def _type(self, node: str, status: str, command: str) -> None:
        done = self.pair.run(node, command, TYPED, check=False)
        output = f"{node}: {command}: exit {done.returncode}\n{done.stdout}{done.stderr}"
        assert done.returncode == int(status or 0), output

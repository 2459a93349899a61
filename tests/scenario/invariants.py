"""What must be true in every scenario on the virtual pair, whatever happens in it."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.lab.pair import NODES, VMS, Pair, command_seconds, wait
from tests.scenario.language import Scenario
from tests.scenario.view import Look, View

APART = 0.2  # seconds; a guest that moves pauses for 0.4
ROUND_TRIP = 1.5  # seconds; no guest moves there and back so quickly, and every guest writes more often
OVERTAKEN = "the peer continued without this node"
FREEZE = re.compile(r"^ *([\d.]+) .*drbd (\w+):.* susp\( ([01]) -> [01] \)")
HANDLER = re.compile(r"^ *([\d.]+) .*kc-fence-peer.*?: (\w+): (its writes are frozen|continues without)")
PROMISED = 2.0  # seconds from DRBD's notice until writes resume, if commands started at once
STARTS = 3  # a handler, what it waits for from the peer, and what runs beside it
MARK = "== journal"
FAILED = "systemctl --failed --plain --no-legend"
TICK = 15.0  # seconds in which every command has run again
ACCEPTS_LOSS = ("--force", "--discard-my-data", "kisscluster/ahead/", "kc-resolve")


class Invariants:
    """Watches one scenario."""

    def __init__(self, scenario: Scenario, view: View) -> None:
        self.scenario, self.view, self.pair = scenario, view, view.pair
        self.started = time.monotonic()
        self.cursors = {node: _cursor(self.pair, node) for node in NODES}
        self.data_given_up = scenario.header["survived"] == "no"
        self.hung_disks: set[str] = set()  # nodes
        self.failed_disks: set[tuple[str, str]] = set()  # node and VM

    def note(self, verb: str, words: tuple[str, ...]) -> None:
        """What the scenario does that changes what may be expected."""
        if verb == "type" and any(hint in words[-1] for hint in ACCEPTS_LOSS):
            self.data_given_up = True
        if verb == "hang disk":
            self.hung_disks.add(words[0])
        if verb == "fail disk":
            self.failed_disks.add((words[0], words[1]))

    # At any time

    def check(self) -> None:
        """After each step."""
        for vm in VMS:
            if self.scenario.header["survived"] != "no":
                self._one_writer(vm)
            if not self.data_given_up:
                self._nothing_lost(vm)

    def _one_writer(self, vm: str) -> None:
        dots = self.view.dots(vm, self.started)
        for before, after in zip(dots, dots[1:], strict=False):
            gap = after.time - before.time
            both = before.node != after.node and gap < APART
            assert not both, f"{vm} wrote on {before.node} and {gap:.2f} s later on {after.node}"
        for before, between, after in zip(dots, dots[1:], dots[2:], strict=False):
            both = before.node == after.node != between.node and after.time - before.time < ROUND_TRIP
            assert not both, f"{vm} wrote on {between.node} between two writes on {before.node}"

    def _nothing_lost(self, vm: str) -> None:
        """A guest whose local disk has failed may write to the peer's copy only."""
        if last := self.pair.dots(vm).last():
            self._has_all_writes(vm, NODES if (last.node, vm) in self.failed_disks else [last.node])

    def _has_all_writes(self, vm: str, nodes: Sequence[str]) -> None:
        """The copy on one of these nodes does."""
        acknowledged = self.pair.acknowledged(vm)
        found = {node: self.pair.counter(node, vm) for node in nodes}
        assert max(found.values()) >= acknowledged, f"{vm}: {acknowledged} writes acknowledged, on the disk: {found}"

    # At the end

    def check_end(self, only_storage: bool) -> None:
        """After the last step."""
        self.check()
        with ThreadPoolExecutor(len(NODES)) as pool:
            looks = dict(zip(NODES, pool.map(lambda node: self.view.look(node, status=True), NODES), strict=True))
            here = [node for node in NODES if looks[node]]
            logs = dict(zip(here, pool.map(self._logs, here), strict=True))
        if len(here) == len(NODES) and all(look and look.even() for look in looks.values()):
            self._at_rest(logs, [look for look in looks.values() if look])
        for node, (_, journal) in logs.items():
            self._no_split_brain(node, looks[node], journal)
            self._only_overtaken_nodes_reset(node, journal)
            if only_storage:
                self._freezes(node, journal)

    def _logs(self, node: str) -> tuple[str, str]:
        """The failed units of a node, and its journal since the scenario began."""
        journal = f"journalctl -q --no-pager -o short-monotonic --after-cursor='{self.cursors[node]}' | tr -d '[]'"
        command = f"{FAILED}; echo {MARK}; {journal}"
        failed, _, output = self.pair.run(node, command, 60, check=False).stdout.partition(f"{MARK}\n")
        return failed, output

    def _is_well(self, node: str) -> bool:
        return not self.pair.run(node, FAILED, 60).stdout

    def _at_rest(self, logs: dict[str, tuple[str, str]], looks: list[Look]) -> None:
        for node, (failed, _) in logs.items():
            if failed and not all(look.code for look in looks):
                # what failed for a reason that is over is well again with the next tick
                wait(partial(self._is_well, node), TICK * self.view.timing.slower,
                     f"{node}: kc-status is content with {failed}")
            for vm in VMS:
                if not self.data_given_up:
                    self._has_all_writes(vm, [node])
        for vm in VMS:
            wait(partial(self.pair.has_equal_copies, vm), TICK, f"both copies of each volume of {vm} are equal")

    def _no_split_brain(self, node: str, look: Look | None, journal: str) -> None:
        if self.scenario.header["survived"] != "no" and not self.data_given_up:
            marks = [mark for mark in look.marks if mark.startswith("split-brain/")] if look else []
            assert not marks and "Split-Brain" not in journal, f"{node}: split brain {marks}"

    def _only_overtaken_nodes_reset(self, node: str, journal: str) -> None:
        resets, overtaken = self.view.resets(node), journal.count(OVERTAKEN)
        allowed = overtaken + (node in self.hung_disks)
        assert resets <= allowed, f"{node} was reset {resets} times and overtaken {overtaken} times"

    def _freezes(self, node: str, journal: str) -> None:
        """Only the storage link had a fault, so the peer yields at once."""
        longest = max([*freezes(journal, FREEZE, "0"), *freezes(journal, HANDLER, "its writes are frozen")],
                      default=0.0)
        if longest > PROMISED:
            more = STARTS * max(command_seconds(self.pair, node), *handler_starts(journal), 0.0)
            assert longest <= PROMISED + more, f"{node}: frozen for {longest:.1f} s, allowed {PROMISED + more:.1f}"


def freezes(journal: str, pattern: re.Pattern[str], begin: str) -> list[float]:
    """How long each freeze lasted, by the node's own clock."""
    out, since = [], dict[str, float]()
    for match in filter(None, map(pattern.match, journal.splitlines())):
        moment, vm, what = float(match[1]), match[2], match[3]
        if what == begin:
            since[vm] = moment
        elif vm in since:
            out.append(moment - since.pop(vm))
    return out


def handler_starts(journal: str) -> list[float]:
    """The times from the kernel's notice to a handler's first line. They show how slow the node was."""
    out, since = [], dict[str, float]()
    for line in journal.splitlines():
        if match := FREEZE.match(line):
            since[match[2]] = float(match[1])
        elif (match := HANDLER.match(line)) and match[2] in since:
            out.append(float(match[1]) - since.pop(match[2]))
    return out


def _cursor(pair: Pair, node: str) -> str:
    output = pair.run(node, "journalctl -q -n 1 -o cat --show-cursor --no-pager").stdout
    return output.rpartition("-- cursor: ")[2].strip()

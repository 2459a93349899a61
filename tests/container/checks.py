"""Waits and assertions that many tests of the container pair share."""

from __future__ import annotations

import time
from collections.abc import Callable

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS, slowness

MAX_PAUSE = 3.0  # seconds; a busy machine pauses a guest for less, and a restart takes longer


def state_file(pair: ContainerPair, node: str, path: str) -> str:
    """The content of a state file, or "" if it is missing."""
    return pair.run(node, f"cat /run/kisscluster/{path}", check=False).stdout.strip()


def wait_for_decision(pair: ContainerPair, prefix: str) -> None:
    """Wait until the decision of both nodes begins with that text.

    The file lags by seconds, so a new pair still shows the `hold` of its start. Give the reason with every `hold`.
    """
    for node in NODES:
        pair.wait(lambda node=node: state_file(pair, node, "decision").startswith(prefix), 15, f"{node}: {prefix}")


def wrote_since(pair: ContainerPair, vm: str, moment: float, node: str) -> Callable[[], object]:
    """A condition for wait(): has the guest written on that node since that moment?"""
    return lambda: pair.dots(vm).after(moment, node)


def assert_no_write_lost(pair: ContainerPair, vm: str, node: str) -> None:
    """The node's copy has every write that the guest saw confirmed."""
    dots = len(pair.dots(vm))
    assert pair.counter(node, vm) >= dots > 0


def assert_ran_at_home(pair: ContainerPair, vm: str, start: float, longest: float) -> None:
    """The guest has written only on its home node since `start`, and never paused for `longest` seconds."""
    home = VMS[vm].home
    pair.wait(wrote_since(pair, vm, start, home), longest, f"{vm} writes on {home}")  # `start` may be a moment ago
    dots = pair.dots(vm).after(start)
    times = [start, *(dot.time for dot in dots), time.monotonic()]
    assert {dot.node for dot in dots} == {home}
    assert max(after - before for before, after in zip(times, times[1:], strict=False)) < longest * slowness()


def run_failover_once(pair: ContainerPair, node: str) -> None:
    """Start kc-failover, and wait until it and the jobs that it queued have ended."""
    now = time.monotonic() * 1e6
    when = "systemctl show -P ExecMainStartTimestampMonotonic -P ExecMainExitTimestampMonotonic kc-failover.service"

    def has_run() -> bool:
        begun, ended = map(float, pair.run(node, when).stdout.split())
        return now < begun < ended and "kc-" not in pair.run(node, "systemctl list-jobs --no-legend").stdout
    pair.run(node, "touch /run/kisscluster/wake/failover")
    pair.wait(has_run, 15, f"kc-failover runs once more on {node}")


def stored_files(pair: ContainerPair, node: str) -> dict[str, str]:
    """Checksums of the configuration and of the persistent flags, by path."""
    listing = "cd / && find etc/kisscluster etc/drbd.d var/lib/kisscluster/words -type f -exec cksum {} +"
    return {line.split()[2]: line for line in pair.run(node, listing).stdout.splitlines()}

"""Waits and assertions that many tests of the container pair share."""

from __future__ import annotations

import time
from collections.abc import Callable

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS, slowness

CALM = 3.0                    # seconds: the pauses of a busy machine are shorter, a move takes longer


def fact(pair: ContainerPair, node: str, path: str) -> str:
    """A state file, or nothing."""
    return pair.run(node, f"cat /run/kisscluster/{path}", check=False).stdout.strip()


def both_decide(pair: ContainerPair, words: str) -> None:
    """A node that stood still, or whose LAN has just changed, needs a moment for it."""
    for node in NODES:
        pair.wait(lambda node=node: fact(pair, node, "decision").startswith(words), 15, f"{node}: {words}")  # type: ignore[misc]


def since(pair: ContainerPair, vm: str, moment: float, node: str) -> Callable[[], object]:
    """Did a guest print on that node after that moment?"""
    return lambda: pair.dots(vm).after(moment, node)


def nothing_lost(pair: ContainerPair, vm: str, node: str) -> None:
    """The counter on the disk is never below what the guest said it had written."""
    dots = len(pair.dots(vm))
    assert pair.counter(node, vm) >= dots > 0


def steady(pair: ContainerPair, vm: str, start: float, longest: float) -> None:
    """A guest printed at home all the time since, with no pause longer than that."""
    home = VMS[vm].home
    dots = pair.dots(vm).after(start)
    times = [start, *(dot.time for dot in dots), time.monotonic()]
    assert {dot.node for dot in dots} == {home}
    assert max(after - before for before, after in zip(times, times[1:], strict=False)) < longest * slowness()


def looks_once_more(pair: ContainerPair, node: str) -> None:
    """kc-failover has looked at everything from now on, and what it began is done."""
    now = time.monotonic() * 1e6
    when = "systemctl show -P ExecMainStartTimestampMonotonic -P ExecMainExitTimestampMonotonic kc-failover.service"

    def looked() -> bool:
        begun, ended = map(float, pair.run(node, when).stdout.split())
        return now < begun < ended and "kc-" not in pair.run(node, "systemctl list-jobs --no-legend").stdout
    pair.run(node, "touch /run/kisscluster/wake/failover")
    pair.wait(looked, 15, f"kc-failover looks once more on {node}")


def both_read_it(pair: ContainerPair) -> None:
    """What was written to the configuration is known on both nodes, and on each that the other knows it."""
    for node in NODES:
        pair.run(node, "kc-quorum")
    facts = [(node, name) for node in NODES for name in ("local/config", "peer/local/config")]
    words = pair.run("node1", "kc-quorum -q; cat /run/kisscluster/local/config").stdout.strip()
    pair.wait(lambda: all(fact(pair, *each) == words for each in facts), 15, "both read the configuration")


def kept(pair: ContainerPair, node: str) -> dict[str, str]:
    """The files that people wrote, to the byte, and what the node must not forget."""
    listing = "cd / && find etc/kisscluster etc/drbd.d var/lib/kisscluster/words -type f -exec cksum {} +"
    return {line.split()[2]: line for line in pair.run(node, listing).stdout.splitlines()}

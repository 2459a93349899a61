"""Play the demo on the best stage that this machine offers."""

from __future__ import annotations

import io
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr
from pathlib import Path

from tests.demo import keep, machine, real, story
from tests.lab import build, package, virtual, virtual_image, virtual_node

INTRODUCTION = """\
Two nodes run a guest each. node1 loses power, and its guest web1 boots on node2.
The guests are tiny programs that count on their disks, so that a lost write would show.
Each node and the switch have one vote. In kc-status, `trace` is any sign of life from the peer.
"""
REAL = """\
Real:      Debian 13 with its kernel, DRBD, LVM, KVM and systemd, and the package built from this checkout
Emulated:  the two servers{processors}, their cables and the switch"""
SIMULATED = """\
Real:       KISScluster's commands, its heartbeat and its configuration
Simulated:  the two servers, DRBD, systemd, the guests, the cables and the clock"""


class Dots(io.StringIO):
    """Keeps the laboratory's lines about its progress, and prints a dot for each."""

    def write(self, text: str) -> int:
        print("." * text.count("\n"), end="", flush=True)
        return super().write(text)


@contextmanager
def step(text: str) -> Iterator[None]:
    print(f"{text} ", end="", flush=True)
    try:
        with redirect_stderr(Dots()):
            yield
    finally:
        print(flush=True)


def on_virtual_machines(log: Path) -> None:
    with step("Building the package and a Debian system for the nodes; the first time this takes minutes"):
        deb, debian = package.deb(), virtual_image.base()
        virtual_image.root_disk(debian, deb)
    emulated = virtual_node.accelerator(debian) == "tcg"
    print(REAL.format(processors=" with their processors" if emulated else ""))
    with ExitStack() as stack:
        with step("Booting both nodes"):
            nodes = stack.enter_context(virtual.booted_pair(deb, report=log.write_text, slower=virtual.clock_factor()))
        narrator = story.Narrator(real.prepare(nodes))
        story.play(narrator)
        if emulated:
            print("Most of that time is the emulator's (docs/performance.md). A real guest also needs its boot time.")
        if sys.stdin.isatty() and sys.stdout.isatty():
            keep.offer(nodes, narrator)


def in_the_simulator() -> None:
    from tests.demo.simulated import SimulatedStage  # it replaces parts of lib/ in this process

    print(SIMULATED)
    story.play(story.Narrator(SimulatedStage()))
    print("These seconds are simulated. A real guest also needs its boot time.")


def main() -> int:
    print(INTRODUCTION)
    log = build.CHECKOUT / "build/demo.log"
    reason = machine.obstacle()
    try:
        if reason:
            print(f"The demo runs in the simulator, because {reason}.")
            in_the_simulator()
        else:
            log.parent.mkdir(exist_ok=True)
            log.unlink(missing_ok=True)
            on_virtual_machines(log)
    except (AssertionError, RuntimeError, OSError, subprocess.SubprocessError) as error:
        print(f"\nThe demo failed: {error}", file=sys.stderr)
        if not reason and log.exists():
            print(f"{log} has kc-status and the journal of both nodes.", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\nThe demo was interrupted.", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())

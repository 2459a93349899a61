"""Small steps on a FakeNode that the tests of several commands share."""

import os
import time
from argparse import Namespace
from pathlib import Path

from kisscluster.base.cli import Call
from kisscluster.base.config import load
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.drbd_states import PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, FakeNode


def prepare_start(node: FakeNode) -> None:
    """Make web1's disk a file that is primary here."""
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    folder = node.base / "by-res/web1"
    folder.rename(folder.with_name("kept"))
    folder.mkdir()
    (node.base / "drbd11").touch()
    (folder / "0").symlink_to("../../drbd11")


def make_old(fact: Path) -> None:
    """Make a state file a minute old."""
    then = time.time() - 60
    os.utime(fact, (then, then))


def rehearsal_calls(node: FakeNode) -> list[str]:
    node.tick()
    return [line for line in node.called() if "kc-rehearse" in line]


def call_and_node(node: FakeNode) -> tuple[Call, LocalNode]:
    options = Namespace(run_dir=str(node.run), config="", dry_run=False, verbose=False, timeout=60.0, quiet=False)
    call = Call("kc-night", options)
    call.state.root = str(node.lib)
    return call, LocalNode(call.run, call.state, load(str(node.etc / "kisscluster.conf"), mine="node1"))


def make_healthy(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.drbd("web2", SECONDARY)
    node.facts({"local/running/web1": "", "peer/local/running/web2": "", "peer/drbd/web2": PRIMARY})


def change_in_kernel(node: FakeNode, line: str, heartbeat: str) -> None:
    """Change web1's state in the kernel, while the heartbeat still reports the old one."""
    node.drbd("web1", line)
    node.facts({"drbd/web1": heartbeat})

"""Commands that run every few seconds load nothing that an idle node does not need."""

import re
import subprocess
import sys

import pytest

from tests.cli.node import FakeNode

FOR_MIGRATIONS = {"kisscluster.cluster.decide.migration.pace", "kisscluster.cluster.decide.migration.order"}


@pytest.mark.parametrize(("command", "needless"), [
    ("kc-power", {"kisscluster.hypervisor", "kisscluster.cluster.decide.plan"}),
    ("kc-status", {"datetime", "subprocess"}),
    ("kc-check", {"datetime", "subprocess"}),
    ("kc-quorum", {"kisscluster.hypervisor", "subprocess"}),
    ("kc-housekeeping", {"kisscluster.hypervisor.multicast"}),
])
def test_periodic_commands_on_an_idle_node_import_no_needless_modules(
        node: FakeNode, command: str, needless: set[str]) -> None:
    node.settle()
    with node.beating():
        done = subprocess.run([sys.executable, "-IS", "-X", "importtime", *node.argv(command)], env=node.environment(),
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    loaded = set(re.findall(r"(?m)^import time:.*\| +(\S+)$", done.stderr))
    assert ": bug: " not in done.stderr and "kisscluster.cluster.observe.state_files" in loaded, done.stderr
    assert not loaded & (needless | FOR_MIGRATIONS)

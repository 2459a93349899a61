"""kc-status shows the commands for a new disk in the order of docs/replace.md."""

import re

from kisscluster.base.finding import finding
from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy
from tests.lab.manual_steps import WITH_ANSIBLE


def test_standby_ends_after_the_volume_group_and_the_disks_are_created(node: FakeNode) -> None:
    typed = [" ".join(line.split()[:1 if "vgcreate" in line else 3]) for step in WITH_ANSIBLE["A disk"]
             for line in step.lines]
    assert typed == ["kc-standby on --wait", "poweroff", "vgcreate", "kc-configure", "kc-standby off"]
    make_healthy(node)
    node.facts({"local/standby": "yes 1", "local/unready/web2": str(finding("disk:no_group", "vg0", missing="vg0"))})
    assert re.findall("|".join(typed), node.call("kc-status").stdout) == typed[2:]

"""All guests are out: a message leaves, and the printed commands bring them back."""

import re
import time

import pytest

from tests.container.checks import assert_no_write_lost, wrote_since
from tests.container.conftest import ready
from tests.container.notifications import HOOK, RECEIVED
from tests.lab import migration, setup
from tests.lab.pair import NODES, VMS

pytestmark = pytest.mark.hours  # CI has scenario/test_outages


def output(pair, line, status):
    done = pair.run("node1", f"{line} 2>&1", 60, check=False)
    print(f"# {line}\n{done.stdout}")
    assert done.returncode == status
    return done.stdout


def printed_command(text):
    [command] = set(re.findall(r"(?m)^(?:kc-[a-z]+: )?    (kc-.*)", text))
    return command


def test_printed_commands_bring_the_guests_back_while_the_peer_and_the_ping_address_stay_off(pair):
    pair.net.ping_address(False)
    pair.power_off("node2")
    pair.wait(lambda: "[down] [frozen]" in pair.run("node1", "kc-status", check=False).stdout, 30, "all are out")
    confirm = printed_command(output(pair, "kc-status", 1))
    assert printed_command(output(pair, "kc-resolve --keep node1 --yes", 107)) == confirm
    resolve = printed_command(output(pair, confirm, 0))
    output(pair, f"{resolve} --yes", 0)
    for vm in VMS:
        pair.wait(wrote_since(pair, vm, time.monotonic(), "node1"), 30, f"{vm} runs")
        assert_no_write_lost(pair, vm, "node1")
    assert "decision  all" in output(pair, "kc-status", 1)
    pair.net.ping_address(True)
    pair.power_on("node2")
    pair.wait(lambda: ready(pair), 90, "the pair is healthy")


def test_node_reports_that_its_peer_has_died_during_its_reboot(pair):
    """The hook works only while a service with the name of the mail server runs."""
    for node in NODES:
        pair.run(node, f"sed -i 's|^    storage = .*|&\\n    fence = true|' {setup.CONFIG}")
    hook = HOOK.replace("echo", "systemctl -q is-active postfix && echo")
    pair.write("node1", "/etc/kisscluster/notify.d/lab", hook, 0o755)
    pair.write("node1", "/etc/systemd/system/postfix.service", "[Service]\nExecStart=sleep infinity\n")
    pair.run("node1", f"touch {RECEIVED} && systemctl daemon-reload && systemctl start postfix")
    pair.wait(lambda: ready(pair), 60, "both nodes have the fence commands")
    migration.fill(pair, "node1", "web1", 32, migration.RANDOM)
    migration.narrow(pair, 8)
    pair.run("node1", "systemctl reboot", check=False)
    moves = "grep -q ^moving /run/kisscluster/migration/web1"
    pair.wait(lambda: not pair.run("node1", moves, check=False).returncode, 60, "web1 migrates")
    pair.power_off("node2")
    seconds = pair.wait(lambda: "out of service" in pair.read("node1", RECEIVED), 120, "a message leaves")
    print(f"after {seconds:.0f} s:\n{pair.read('node1', RECEIVED)}")
    assert "stop" in pair.run("node1", "systemctl list-jobs kc-leave.service").stdout

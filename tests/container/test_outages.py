"""All guests are out: a message leaves, and the printed commands bring them back."""

import re
import time
from contextlib import closing

import pytest

from tests.container.checks import assert_no_write_lost, wrote_since
from tests.container.conftest import make_healthy, ready
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS

pytestmark = pytest.mark.hours  # CI has scenario/test_outages
MAILBOX = "/var/mail/root"
POSTFIX = """\
compatibility_level = 3.6
myhostname = node1.example.org
inet_interfaces = loopback-only
inet_protocols = ipv4
default_transport = error
alias_maps =
"""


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


@pytest.fixture
def with_postfix():
    """It delivers only to root's mailbox on its own node."""
    with closing(ContainerPair(package.deb(), ["postfix"])) as pair:
        make_healthy(pair)
        pair.write("node1", "/etc/postfix/main.cf", POSTFIX)
        pair.run("node1", f"install -m 600 /dev/null {MAILBOX} && systemctl restart postfix", 60)
        yield pair


def test_postfix_delivers_the_alarm_if_the_peer_dies_during_a_reboot(with_postfix):
    pair = with_postfix
    for node in NODES:
        pair.run(node, f"sed -i 's|^    storage = .*|&\\n    fence = true|' {setup.CONFIG}")
    pair.wait(lambda: ready(pair), 60, "both nodes have the fence commands")
    migration.fill(pair, "node1", "web1", 32, migration.RANDOM)
    migration.narrow(pair, 8)
    pair.run("node1", "systemctl reboot", check=False)
    moves = "grep -q ^moving /run/kisscluster/migration/web1"
    pair.wait(lambda: not pair.run("node1", moves, check=False).returncode, 60, "web1 migrates")
    pair.power_off("node2")
    seconds = pair.wait(lambda: "out of service" in pair.read("node1", MAILBOX), 120, "a message leaves")
    print(f"after {seconds:.0f} s:\n{pair.read('node1', MAILBOX)}")
    assert "stop" in pair.run("node1", "systemctl list-jobs kc-leave.service").stdout

"""A QEMU that dies is reported. The other ends of a QEMU are no crashes."""

import json

import pytest

from tests.container.conftest import ready, runs
from tests.container.notifications import HOOK, NOTIFY_LATER, RECEIVED
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

VM, PATIENCE = "web1", 60
PID = f"/run/kisscluster/vm/{VM}/pid"
NO_LIMIT = "/run/systemd/system/kc-vm@.service.d/lab.conf"


@pytest.fixture
def pair(cluster):
    cluster.spoiled = True
    for node in NODES:
        cluster.write(node, "/etc/kisscluster/notify.d/pager", HOOK, 0o755)
        cluster.run(node, f"systemctl stop kc-notify.timer kc-notify.service; : > {RECEIVED}")
    return cluster


def messages(pair, node):
    """As if the present problems had lasted for ten minutes."""
    return pair.run(node, f"({NOTIFY_LATER}) > /dev/null; cat {RECEIVED}", PATIENCE).stdout.splitlines()


def restart(pair, node, line):
    before = pair.read(node, PID)
    pair.run(node, line, PATIENCE)
    pair.run(node, f"until test -s {PID} && test $(cat {PID}) != {before.strip()}; do sleep 0.1; done", PATIENCE)
    pair.wait(lambda: runs(pair, VM, node), PATIENCE, "the guest runs again")


def test_one_death_is_one_warning_and_twelve_give_at_most_three_messages(pair):
    pair.write("node1", NO_LIMIT, "[Unit]\nStartLimitIntervalSec=0\n")  # they come faster than in life
    pair.run("node1", "systemctl daemon-reload")
    for death in range(1, 13):
        restart(pair, "node1", f"kill -KILL $(cat {PID})")
        sent = messages(pair, "node1")
        if death == 1:
            pair.wait(lambda: "[crashed]" in pair.run("node2", "kc-status", check=False).stdout, 10, "the peer knows")
            assert sent == messages(pair, "node2") == [
                "wrong lab: warning: web1: it crashed and was started again; all guests run"]
    pair.run("node1", f"systemctl reset-failed kc-vm@{VM}")
    sent = messages(pair, "node1")
    assert [line.split()[:3:2] for line in sent] == [["wrong", "warning:"], ["wrong", "critical:"], ["well", VM]]
    pair.wait(lambda: ready(pair), PATIENCE, "the pair is healthy")


def test_guest_that_signals_a_dump_runs_on_and_is_one_warning_that_its_command_ends(pair):
    """Also after a migration. The write to the port is that of Windows' driver."""
    pair.wait(lambda: not pair.run("node1", f"kc-migrate {VM} --to node2", PATIENCE, check=False).returncode,
              PATIENCE, "the guest has migrated")
    before = pair.read("node2", PID)
    pair.run("node2", f"""kc-monitor {VM} qmp human-monitor-command '{{"command-line": "o /b 0x505 2"}}'""")
    pair.run("node2", "systemctl start kc-notify.service", PATIENCE)  # only the unit logs to the journal
    assert messages(pair, "node2") == ["wrong lab: warning: web1: it crashed and was started again; all guests run"]
    assert pair.read("node2", PID) == before and runs(pair, VM, "node2")
    (found,) = json.loads(pair.run("node2", "kc-status --json", check=False).stdout)["problems"]
    assert "it has crashed, and writes a dump" in pair.run("node2", found["command"], PATIENCE).stdout
    pair.run("node2", "kc-status --quiet")


def test_migration_cancelled_migration_typed_restart_and_failover_are_no_crashes(pair):
    def is_quiet(*nodes):
        return not [line for node in nodes for line in messages(pair, node) if "crash" in line]

    kill_target = f"until test -s {PID}; do sleep 0.01; done; kill -KILL $(cat {PID})"
    pair.run("node2", f"rm -f {PID}; systemd-run --no-block --unit=cancel sh -c '{kill_target.replace('$', '$$')}'")
    pair.run("node1", f"kc-migrate {VM}", PATIENCE, check=False)
    assert "status=9/KILL" in pair.run("node2", f"journalctl -u kc-vm@{VM}").stdout and is_quiet(*NODES)

    pair.wait(lambda: not pair.run("node1", f"kc-migrate {VM} --to node2", PATIENCE, check=False).returncode,
              PATIENCE, "the guest has migrated")
    assert is_quiet(*NODES)
    restart(pair, "node2", f"systemctl restart kc-vm@{VM}")
    assert is_quiet(*NODES)
    pair.run("node2", f"kc-vm-stop --now {VM} && kc-vm-start {VM}", PATIENCE)
    pair.wait(lambda: ready(pair), PATIENCE, "the pair is healthy")
    assert is_quiet(*NODES)

    pair.power_off("node2")
    pair.wait(lambda: runs(pair, "web2", "node1") and runs(pair, VM, "node1"), PATIENCE, "the failover")
    assert is_quiet("node1")
    pair.power_on("node2")

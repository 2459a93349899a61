"""The kernel's DRBD connects and resyncs, whichever node has checksums."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from tests.lab import build, drbd_common, package, virtual
from tests.lab.pair import NODES, VMS, wait
from tests.lab.virtual import VirtualPair

SLOW = 400  # seconds
PLUGINS = ("modules/drbd_checksums", "module_utils/drbd_common", "module_utils/drbd_config", "module_utils/whole_file")
# These nodes have no Ansible
ANSIBLE = """\
import json, shutil, subprocess, sys
class AnsibleModule:
    check_mode, get_bin_path = False, staticmethod(shutil.which)
    def __init__(self, **_): self.params = dict(enabled=json.loads(sys.argv[1]), volume_group="vg0")
    def exit_json(self, **result): sys.exit(print(json.dumps(result)))
    def run_command(self, words): return 0, subprocess.run(words, stdout=subprocess.PIPE, text=True).stdout
"""


class Pair(VirtualPair):
    """The cluster runs, and its guests are stopped."""

    boot_seconds = SLOW

    def module(self, node: str, enabled: bool | None = None) -> Any:
        self.write(node, "/run/module/ansible/module_utils/basic.py", ANSIBLE)
        for name in PLUGINS:
            source = build.CHECKOUT / f"ansible/plugins/{name}.py"
            self.write(node, f"/run/module/plugins/{name}.py", source.read_text())
        line = f"cd /run/module && python3 -m plugins.modules.drbd_checksums {json.dumps(enabled)}"
        return json.loads(self.run(node, line, SLOW).stdout)

    def give(self, *holders: str) -> None:
        """Only these nodes have checksums in their file. The cluster has to connect the disks anew."""
        self.both("systemctl stop kc-failover.path kc-failover.timer; drbdadm disconnect --force all; true", SLOW)
        for node in NODES:
            text = drbd_common.with_checksums() if node in holders else drbd_common.installed()
            self.write(node, drbd_common.PATH, text)
        self.both("drbdadm disconnect --force all; systemctl start kc-failover.path kc-failover.timer", SLOW)

    def in_sync(self) -> None:
        wait(lambda: all(virtual.all_up_to_date(self, node) for node in NODES), SLOW, "two good copies", 3)

    def resyncs_with_checksums(self, target: str) -> bool:
        """Also checks that `adjust` succeeds during that resync."""
        self.in_sync()
        assert self.both("drbdadm -d adjust all", SLOW) == ["", ""]
        self.run(target, "dmesg --clear; drbdadm pause-sync web1 && drbdadm invalidate web1", SLOW)
        self.both("until grep -q PausedSync /proc/drbd; do sleep 1; done; drbdadm adjust all", SLOW)
        self.run(target, "drbdadm resume-sync web1", SLOW)
        self.in_sync()
        return "had equal checksums" in self.run(target, "dmesg").stdout


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    with closing(Pair(deb=package.deb())) as made:
        for node in NODES:
            made.booted(node)
            made.write(node, drbd_common.PATH, drbd_common.installed())
        virtual.make_volumes(made)
        virtual.write_config(made, deadtime=30, interval=3)
        made.both("sed -i 's/ping-int 1;.*/ping-int 10; ping-timeout 100; timeout 90; connect-int 10;/' "
                  "/etc/drbd.d/*.res")  # a busy machine must cause no reconnect
        virtual.mirror(made)
        made.both("".join(f"kc-vm-stop --timeout 1 {vm}; " for vm in VMS) + "true", SLOW)
        made.both("systemctl enable --now kisscluster.target && sync", SLOW)
        yield made


@pytest.mark.hours
def test_playbooks_turn_checksums_on_and_off_without_a_disconnect(pair: Pair) -> None:
    for rotational in (1, 0):
        pair.run("node1", f"echo {rotational} | tee /sys/block/dm-*/queue/rotational")
        kind = {"faster": not rotational, "ssds": not rotational}
        assert pair.module("node1") == {"changed": False, "enabled": False, "obstacle": "", **kind}
    for enabled in (True, False):
        pair.run("node1", "dmesg --clear")
        assert all(pair.module(node, enabled)["changed"] for node in NODES)
        assert pair.resyncs_with_checksums("node2") == enabled
        assert "Handshake" not in pair.run("node1", "dmesg").stdout


def test_disks_connect_after_a_power_loss_between_the_two_nodes_changes(pair: Pair) -> None:
    assert pair.module("node1", True)["changed"]
    pair.power_off("node2")
    pair.power_on("node2")
    pair.booted("node2")
    pair.in_sync()
    assert "Different csums-alg" in "".join(pair.both("dmesg"))
    pair.resyncs_with_checksums("node2")


def test_remedy_for_an_unreadable_block_resyncs_without_checksums(pair: Pair) -> None:
    """The commands are those of docs/trouble.md."""
    pair.give(*NODES)
    pair.in_sync()
    pair.run("node1", "drbdadm detach web1 && dmesg --clear", SLOW)
    pair.run("node1", "drbdadm dstate web1/0 | grep -qx Diskless/UpToDate && drbdadm invalidate web1/0", SLOW)
    pair.run("node1", "drbdadm net-options --csums-alg= web1 && drbdadm attach web1/0", SLOW)
    pair.in_sync()
    log = pair.run("node1", "dmesg").stdout
    assert "will sync 4056 KB" in log and "Resync done" in log and "had equal checksums" not in log
    pair.run("node1", "kc-adjust web1", SLOW)
    assert pair.resyncs_with_checksums("node1")

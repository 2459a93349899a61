"""The stack that users have: KVM guests on the kernel's DRBD and LVM."""

from __future__ import annotations

import json
import time

import pytest

from kisscluster.base.config import HARDWARE
from tests.demo import real, story
from tests.demo.real import PATIENCE, RealStage
from tests.demo.story import Narrator
from tests.lab import package, setup, virtual
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other
from tests.lab.virtual import SEVERAL

WINDOWS = "web2"  # it has Windows' clock and a CPU level
STORE = "/var/backups/guests"


class Acts:
    """Each act begins with the healthy pair that the one before has left."""

    def __init__(self, stage: RealStage) -> None:
        self.stage, self.nodes, self.narrator = stage, stage.nodes, Narrator(stage)

    def run(self, node: str, command: str) -> str:
        return self.nodes.run(node, command, 2 * PATIENCE).stdout

    def place(self, vm: str) -> str:
        write = self.stage.last_write(vm)
        assert write
        return write.node

    def demo(self) -> None:
        """Boot, power loss and resync."""
        story.play(self.narrator)
        assert [self.nodes.boots(node) for node in NODES] == [2, 1]
        assert self.nodes.forgotten["web1"], "the guest never flushes, so its node's disk has lost writes"
        assert ["\n!" in screen for screen in self.narrator.screens] == [False, True, False], "only the fault has a `!`"

    def stack(self) -> None:
        """No part of the stack is an imitation."""
        node = self.place(WINDOWS)
        assert self.nodes.read(node, "/sys/module/drbd/version").startswith("8.4.")
        assert self.run(node, "stat -c '%U:%G %a' /dev/kvm") == "root:kvm 660\n"
        daemon = "/proc/$(systemctl show -P MainPID kc-heartbeat.service)"
        assert self.run(node, f"grep CapPrm {daemon}/status").split()[1] == f"{1 << 13:016x}"  # CAP_NET_RAW
        assert "/proc/sysrq-trigger" in self.run(node, f"ls -l {daemon}/fd")
        for vm, facts in VMS.items():
            assert json.loads(self.run(node, f"kc-monitor {vm} qmp query-kvm"))["enabled"]
            assert self.run(node, f"cat /sys/block/drbd{facts.minor}/slaves/*/dm/name") == f"vg0-{vm}\n"

    def flags(self) -> None:
        """KVM has accepted Windows' flags, with either clock and processor model. Both guests run on one node."""
        node = self.place(WINDOWS)
        lines = {vm: self.run(node, f"cat /proc/$(cat /run/kisscluster/vm/{vm}/pid)/cmdline") for vm in VMS}
        for line in lines.values():
            assert ",hv-stimer-direct,hv-frequencies," in line and "hv-tlbflush" not in line
            assert "disable_s3=1" in line and "disable_s4=1" in line
        assert "qemu64,enforce," in lines[WINDOWS] and "\0host," in lines["web1"]
        is_amd = "AuthenticAMD" in self.nodes.read(node, "/proc/cpuinfo")
        assert ("hv-evmcs" in lines["web1"]) != is_amd
        if is_amd:
            flag = json.dumps({"path": "/machine/unattached/device[0]", "property": "arch-capabilities"})
            assert json.loads(self.run(node, f"kc-monitor web1 qmp qom-get '{flag}'")) is False

    def rehearsal(self) -> None:
        """On the node that runs neither guest."""
        idle = other(self.place(WINDOWS))
        assert self.run(idle, "kc-rehearse --timeout 600").strip() == f"ready='{' '.join(VMS)}' unready=''"
        assert self.nodes.read(idle, "/run/kisscluster/local/sectors/all") == "512\n"

    def migrate(self, vm: str) -> None:
        source = self.place(vm)
        self.narrator.chapter(f"kc-migrate {vm}")
        self.run(source, f"kc-migrate {vm}")
        self.narrator.wait_for_writes({vm: other(source)})
        self.narrator.wait_until_ready()

    def migration(self) -> None:
        """web1 goes home, and the guest with a CPU level goes there and back."""
        for vm in VMS:
            mark(self.nodes, self.place(vm), vm)
        for vm in ("web1", WINDOWS, WINDOWS):
            self.migrate(vm)
        for vm, facts in VMS.items():
            assert marked(self.nodes, facts.home, vm), f"{vm} has booted"
        assert not self.stage.lost_writes()

    def limits(self) -> None:
        """Debian's kernel enforces every limit."""
        for vm in VMS:
            record = self.nodes.read(self.place(vm), f"/run/kisscluster/confined/{vm}").split()
            assert {"folder=yes", "files=yes", "network=yes"} <= set(record)

    def backup_and_restore(self) -> None:
        """The backup of a running guest holds one moment, and the restore puts that on both copies."""
        vm, node = WINDOWS, self.place(WINDOWS)
        self.narrator.chapter(f"kc-backup {vm}, kc-restore")
        self.nodes.both(f"systemctl start ssh.service && mkdir -p {STORE}", PATIENCE)
        before = self.nodes.acknowledged(vm)
        self.run(node, f"kc-backup {vm} {STORE}")
        after = self.nodes.counter(node, vm)
        self.run(node, f"head -c 1024 {virtual.DISKS[vm]} > /dev/null")  # the next write outdates this cached page
        cached = self.nodes.counter(node, vm)
        self.narrator.wait(lambda: self.nodes.counter(node, vm) > cached, f"{vm} writes after its backup")
        saved = self.saved_counter(node, f"{STORE}/{vm}_*")
        assert before <= saved <= after

        self.run(node, f"kc-vm-stop --now --timeout {PATIENCE} {vm}")
        self.stopped_backup(node, vm)
        self.run(node, f"kc-restore --yes {STORE}/{vm}_*")
        assert [self.nodes.counter(copy, vm) for copy in NODES] == [saved, saved]
        self.nodes.restart_count(vm, saved)
        self.run(node, f"kc-vm-start --timeout {PATIENCE} {vm}")
        self.narrator.wait_for_writes({vm: node})
        self.narrator.wait_until_ready()

    def saved_counter(self, node: str, backup: str) -> int:
        """This leaves the backup's disk in /run/raw."""
        start = self.run(node, f"qemu-img convert {backup}/disk0.qcow2 /run/raw && busybox xxd -p -l 1024 /run/raw")
        return setup.count_on(bytes.fromhex(start))

    def stopped_backup(self, node: str, vm: str) -> None:
        """It holds the guest's last write and none of DRBD's meta-data, and neither disk becomes primary for it."""
        device, folder = f"drbd{VMS[vm].minor}", f"{STORE}/stopped"
        demoted = f"until drbdadm role {vm} | grep -q Secondary/Secondary; do sleep 1; done"
        last_change = f"dmesg | grep -E '{device}[: ].*(role|peer)[(]' | tail -n 1"
        before = self.run(node, f"{demoted}; {last_change}")
        assert "Primary -> Secondary" in before
        self.run(node, f"mkdir {folder} && kc-backup {vm} {folder}")
        assert self.run(node, last_change) == before
        assert self.saved_counter(node, f"{folder}/{vm}_*") == self.nodes.counter(node, vm)
        size = int(self.nodes.read(node, f"/sys/block/{device}/size")) * setup.SECTOR
        self.run(node, f"dd if={virtual.DISKS[vm]} iflag=direct bs=1M status=none | head -c {size} | cmp - /run/raw")

    def hang(self) -> None:
        """The node wakes with its old guest, and resets itself before that can write."""
        victim = self.place(WINDOWS)
        survivor, boots = other(victim), [self.nodes.boots(node) for node in NODES]
        self.narrator.chapter(f"{victim} hangs.")
        self.nodes.pause(victim)
        self.stage.compare_with_peer(victim)
        self.narrator.wait_for_writes(dict.fromkeys(VMS, survivor))

        self.narrator.chapter(f"{victim} wakes.")
        woke = time.monotonic()
        self.nodes.resume(victim)
        self.narrator.wait(lambda: self.stage.resets(victim), f"{victim} resets itself")
        self.narrator.wait_until_healthy()
        self.narrator.wait_for_writes(dict.fromkeys(VMS, survivor))
        late = self.nodes.dots(WINDOWS).after(woke, victim)
        assert len(late) <= 1, "the old guest may only report a write that was confirmed before the hang"
        assert "sysrq: Resetting" in self.nodes.console(victim)
        assert [self.nodes.boots(node) - was for node, was in zip(NODES, boots, strict=True)] == [0, 1]
        assert not self.stage.lost_writes()


@pytest.mark.long
def test_kvm_guest_migrates_and_fails_over_on_real_drbd() -> None:
    """The shortest way through both. An emulated node needs minutes for its return."""
    with virtual.booted_pair(package.deb(), slower=virtual.clock_factor(), forgets=1, volumes=SEVERAL) as nodes:
        acts = Acts(real.prepare(nodes, failback="manual"))
        virtual.skip_rehearsals(nodes)
        acts.stage.start()
        acts.narrator.wait_for_writes({vm: facts.home for vm, facts in VMS.items()})
        acts.narrator.wait_until_ready()
        mark(nodes, "node2", WINDOWS)
        acts.migrate(WINDOWS)
        assert marked(nodes, "node1", WINDOWS), "it has booted"
        nodes.wait(lambda: all(map(nodes.has_equal_copies, VMS)), PATIENCE, "the copies of all volumes are equal")
        acts.narrator.power("node1", False)
        acts.narrator.wait_for_writes(dict.fromkeys(VMS, "node2"))
        assert not acts.stage.lost_writes()
        for check in (acts.stack, acts.flags, acts.limits):
            check()


@pytest.mark.hours
@pytest.mark.parametrize(("suite", "kernel", "hardware"), [
    pytest.param("trixie", "6.12.", HARDWARE, id="debian13"),
    pytest.param("bookworm", "6.1.", 9, id="debian12"),  # 9 is the newest for QEMU 7.2
])
def test_kvm_guests_survive_power_loss_migration_restore_and_hang_on_real_drbd(
        suite: str, kernel: str, hardware: int) -> None:
    with virtual.booted_pair(package.deb(), slower=virtual.clock_factor(suite), forgets=1, suite=suite) as nodes:
        assert all(release.startswith(kernel) for release in nodes.both("uname -r"))
        acts = Acts(real.prepare(nodes, failback="manual", hardware=hardware))
        checks = (acts.stack, acts.flags, acts.rehearsal)
        for act in (acts.demo, *checks, acts.migration, acts.backup_and_restore, acts.limits, acts.hang):
            began = time.monotonic()
            act()
            print(f"{act.__name__}: passed in {time.monotonic() - began:.0f} s", flush=True)

"""Bring the pair to a trial's moment, cut the power, and switch it on again."""

from __future__ import annotations

import hashlib
import random
import re
import time
from collections import Counter
from collections.abc import Sequence

from tests.container.definitions import DEFINITIONS
from tests.cuts import judge
from tests.cuts.plan import ResyncVictim, Trial
from tests.cuts.site import PATIENCE, POOL, VOLUME_MIB, Finding, Site
from tests.lab.pair import NODES, VMS, other

ALONE = re.compile(r"ro:Primary/Unknown ds:UpToDate/Outdated")
STORE = "/var/backups/guests"
FLAGS = (VOLUME_MIB << 20) - judge.BLOCK + 59  # the place of a byte of DRBD's meta-data
CONSISTENT, PRIMARY = 1, 2  # its bits
NEW_GUEST = """\
{{node: {node}, memory: 32, cpus: 1, bridge: br0, stop_timeout: 1, pool: {pool}, disks: [1M],
 import: {{file: /run/image, format: raw}}}}
"""


class Cutter:
    def __init__(self, site: Site, seed: int) -> None:
        self.site, self.nodes, self.chance = site, site.nodes, random.Random(seed)
        self.cuts: Counter[str] = Counter()  # by moment
        self.new_guests: list[str] = []

    def play(self, trial: Trial) -> None:
        vm = self.chance.choice(list(VMS))
        primary = self.site.place(vm)
        victims = {"primary": [primary], "secondary": [other(primary)], "both": list(NODES)}[trial.victim]
        moments = {"service": self.in_service, "migration": self.in_migration,
                   "configure": self.after_configure, "restore": self.after_restore}
        moments[trial.moment](vm, victims)
        if trial.in_resync:
            self.in_resync(vm, victims[0], trial.in_resync)
        self.switch_on()
        self.site.check()

    def cut(self, vm: str, victims: Sequence[str], moment: str) -> None:
        self.nodes.power_off(*victims)
        shared_flags = self.flags(NODES[0], vm) & self.flags(NODES[1], vm)
        missed = {"resync": shared_flags & CONSISTENT, "migration": not shared_flags & PRIMARY}
        self.cuts["service" if missed.get(moment) else moment] += 1
        for node in NODES:
            self.site.check_kernel(node)
            for guest in VMS:
                if node not in victims and moment != "resync" and self.nodes.reports[guest]:
                    self.site.check_flushed(node, guest)

    def flags(self, node: str, vm: str) -> int:
        return self.site.copy(node, vm, FLAGS, 1)[0]

    def switch_on(self) -> None:
        for node in NODES:
            if not self.nodes.is_on(node):
                self.nodes.switch_on(node)

    def pass_up_to(self, seconds: float) -> None:
        """Draw the moment of a cut, on the nodes' clocks."""
        time.sleep(self.chance.random() * seconds * self.nodes.slower)

    def in_service(self, vm: str, victims: Sequence[str]) -> None:
        self.pass_up_to(1)
        self.cut(vm, victims, "service")

    def in_migration(self, vm: str, victims: Sequence[str]) -> None:
        """While both disks are primary: before the guest has changed its node, or at its first flush there."""
        site, source = self.site, self.site.place(vm)
        site.run(source, f"systemd-run --no-block --collect kc-migrate --timeout {PATIENCE} {vm}")
        site.wait(lambda: "Primary/Primary" in site.text(source, "/proc/drbd"), "two primaries", 0.2)
        end = time.monotonic() + self.chance.random() * 2 * self.nodes.slower
        site.wait(lambda: time.monotonic() > end or site.place(vm) != source, "the moment", 0.01)
        self.cut(vm, victims, "migration")

    def in_resync(self, vm: str, target: str, victim: ResyncVictim) -> None:
        """The target is off. The cut comes when it has received one of the blocks that it has missed."""
        site, source = self.site, other(target)
        site.wait(lambda: len(ALONE.findall(site.text(source, "/proc/drbd"))) == len(VMS), f"{source} takes over")
        self.switch_on()
        self.nodes.cable(target, "storage", False)  # the resync must wait until the guests have written enough
        site.wait_for_flushes(*VMS)
        site.wait(lambda: len(site.differences(vm)) >= 50, f"{target} misses writes")
        missed = sorted(site.differences(vm))
        start = self.chance.choice(missed[len(missed) // 10:len(missed) * 2 // 3]) * judge.BLOCK
        old = site.copy(target, vm, start, judge.BLOCK)
        self.nodes.cable(target, "storage", True)
        site.wait(lambda: site.copy(target, vm, start, judge.BLOCK) != old, "the resync", 0.005)
        self.cut(vm, {"target": [target], "source": [source], "both": NODES}[victim], "resync")

    def after_configure(self, vm: str, victims: Sequence[str]) -> None:
        """A new guest's image, definition and commit must be on both nodes."""
        site, node, name = self.site, self.site.place(vm), f"new{len(self.new_guests)}"
        self.nodes.both("systemctl start ssh.service", PATIENCE)
        image = site.run(node, "head -c 1M /dev/urandom | tee /run/image | md5sum")
        definition = NEW_GUEST.format(node=node, pool=POOL)
        self.nodes.write(node, f"{DEFINITIONS}/vm/{name}.yml", definition)
        for last in self.new_guests[-1:]:
            self.nodes.write(node, f"{DEFINITIONS}/vm/{last}.yml", "state: absent\nremove_disks: true\n")
        self.nodes.run(node, "kc-configure", 4 * PATIENCE)  # Ansible takes minutes on an emulated node
        self.cut(vm, victims, "configure")
        self.new_guests.append(name)
        self.switch_on()
        site.wait_until_mirrored(name)
        stored = (f"dd if=/dev/{POOL}/{name} bs=1M count=1 iflag=direct status=none | md5sum; cd {DEFINITIONS}; "
                  f"cat vm/{name}.yml; git show HEAD:vm/{name}.yml; git fsck --no-dangling 2>&1; git status -s 2>&1; :")
        if (found := self.nodes.both(stored, PATIENCE)) != [image + 2 * definition] * 2:
            raise Finding(f"kc-configure has created {name} from {image}, but the nodes have {found}")
        site.run(node, f"kc-vm-stop --now --timeout {PATIENCE} {name}")  # it would slow the later trials

    def after_restore(self, vm: str, victims: Sequence[str]) -> None:
        """Both copies must equal the backup."""
        site, node = self.site, self.site.place(vm)
        self.nodes.both("systemctl start ssh.service", PATIENCE)
        site.run(node, f"rm -rf {STORE} && mkdir -p {STORE} && kc-backup {vm} {STORE}")
        saved = site.run(node, f"qemu-img convert {STORE}/{vm}_*/disk0.qcow2 /run/raw && md5sum /run/raw").split()[0]
        site.wait_for_flushes(vm)
        site.run(node, f"kc-vm-stop --now --timeout {PATIENCE} {vm} && kc-restore --yes {STORE}/{vm}_*")
        self.nodes.reports[vm].clear()
        self.cut(vm, victims, "restore")
        self.switch_on()
        site.wait_until_mirrored(vm)
        for each in NODES:
            if hashlib.md5(site.copy(each, vm)).hexdigest() != saved:
                raise Finding(f"kc-restore has restored {vm}, but the copy on {each} differs from the backup")
        site.run(VMS[vm].home, f"kc-vm-start --timeout {PATIENCE} {vm}")

"""A guest with UEFI variables and three disks loses the middle one, on the kernel's DRBD and on LVM."""

import contextlib
import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lab import flash, long_resync, playbook, setup, virtual
from tests.lab.memory_mark import monitor
from tests.lab.pair import NODES, has_all_writes

VM, HOME, PEER = "mail", *NODES
SOCKET, STORE = f"/run/kisscluster/vm/{VM}/qtest", "/var/backups/guests"
THREE, TWO = "1M, 1M, 1M", "1M, absent, 1M"
PLACE, VARIABLE = 4096, b"the boot order"


class Mail:
    """Its firmware only halts, so the test writes its disks and its variables through QEMU."""

    def __init__(self, site, folder):
        self.site, self.folder = site, folder
        (folder / "vm").mkdir(parents=True)

    def configure(self, disks, ask=None):
        keys = setup.vm_conf("web1", disk="virtio", firmware="uefi", extra=flash.options(SOCKET)).replace(" = ", ": ")
        (self.folder / f"vm/{VM}.yml").write_text(f"{keys}disks: [{disks}]\n")
        with ThreadPoolExecutor(len(NODES)) as pool:
            done = playbook.play(ask or self.site.ask, NODES, self.folder, [VM], each=pool.map)
        print(*done.lines, *done.notes, *done.errors, sep="\n")
        return done

    def runs_on(self, node):
        self.site.until(node, f"kc-monitor {VM} qmp query-status | grep -q 'status.: .running'")

    def is_mirrored(self):
        virtual.steady(self.site.pair)
        for node in NODES:
            self.site.until(node, f"test -e /run/kisscluster/even/{VM}")

    def flash(self, node, requests):
        return self.site.pair.run(node, f"printf %s {shlex.quote(requests)} | {flash.client(SOCKET)}", 120).stdout

    def devices(self, node):
        """By the number of the disk."""
        blocks = json.loads(self.site.pair.run(node, f"kc-monitor {VM} qmp query-block").stdout)
        return {int(block["inserted"]["node-name"][-1]): block["qdev"] for block in blocks if "virtio" in block["qdev"]}

    def write(self, node, disks):
        devices = self.devices(node)
        for number, letter in disks.items():
            request = f'qemu-io -d {devices[number]} "write -P {ord(letter)} 0 4k"'
            assert not monitor(self.site.pair, node, VM, request)

    def check(self, node, disks):
        """QEMU has exactly these disks, and both nodes have their data."""
        self.runs_on(node)
        assert self.devices(node).keys() == disks.keys()
        for each in filter(self.site.pair.is_on, NODES):
            for number, letter in disks.items():
                volume = f"/dev/vg0/{VM}.{number}".removesuffix(".0")
                read = self.site.pair.run(each, f"dd if={volume} bs=4k count=1 iflag=direct status=none").stdout
                assert read == letter * 4096, (each, number)
        assert flash.parse(self.flash(node, flash.reading(PLACE, len(VARIABLE)))) == VARIABLE


@pytest.fixture
def mail(tmp_path):
    with contextlib.closing(long_resync.boot(volumes=1)) as pair:
        try:
            pair.both(f"{flash.INSTALL_FIRMWARE} && mkdir -p {STORE}/before {STORE}/after")
            yield Mail(long_resync.Site(pair), tmp_path / "definitions")
        finally:
            print(virtual.story(pair))


def interrupt_between_the_nodes(mail):
    def ask(node, verb, request):
        if (node, verb) == (PEER, "take") and "Attach" in map(playbook.kind, request):
            return {"errors": [[VM, "interrupted"]]}
        return mail.site.ask(node, verb, request)

    assert mail.configure(TWO, ask).errors == ["interrupted"]
    assert [mail.site.type(node, f"ls /dev/drbd/by-res/{VM}").split().count("1") for node in NODES] == [0, 1]
    for node in NODES:
        assert "the import or removal of a disk is not finished" in mail.site.type(node, f"! kc-vm-start {VM}")


@pytest.mark.hours
def test_guest_keeps_its_other_data_through_migration_failover_backup_and_restore(mail):
    site, kept = mail.site, {0: "a", 2: "c"}
    assert not mail.configure(THREE).errors
    mail.runs_on(HOME)
    mail.write(HOME, {0: "a", 1: "b", 2: "c"})
    mail.flash(HOME, flash.programming(PLACE, VARIABLE))
    assert f"kc-vm-stop {VM}" in mail.configure(TWO).errors[0]
    site.type(HOME, f"kc-vm-stop --now {VM} && kc-backup {VM} {STORE}/before")

    interrupt_between_the_nodes(mail)
    assert f"{VM}: disk 1 removed" in mail.configure(TWO).lines and not mail.configure(TWO).rounds
    mail.is_mirrored()
    site.type(HOME, f"kc-vm-start {VM}")
    mail.check(HOME, kept)
    site.type(HOME, f"kc-compare --share 100 {VM} && kc-snapshot {VM}")
    mail.write(HOME, {0: "x", 2: "x"})
    site.type(HOME, f"kc-vm-stop --now {VM} && kc-rollback --yes {VM} && kc-vm-start {VM}")
    mail.check(HOME, kept)
    site.type(HOME, f"kc-snapshot --delete {VM}")

    site.type(HOME, f"kc-migrate {VM}")
    mail.check(PEER, kept)
    mail.write(PEER, kept := {0: "d", 2: "f"})
    mail.is_mirrored()
    site.pair.both("sync")
    site.power_off(PEER)
    mail.check(HOME, kept)
    site.pair.power_on(PEER)
    mail.is_mirrored()

    site.type(HOME, f"kc-backup {VM} {STORE}/after")
    for backup, disks in (("after", kept), ("before", {0: "a", 2: "c"})):
        mail.write(HOME, {0: "x", 2: "x"})
        printed = site.type(HOME, f"kc-vm-stop --now {VM} && kc-restore --yes {STORE}/{backup}/* && kc-vm-start {VM}")
        assert ("disk 1 is not restored" in printed) == (backup == "before")
        mail.check(HOME, disks)

    site.type(HOME, f"kc-vm-stop --now {VM}")
    assert f"lvremove /dev/vg0/{VM}.1" in mail.configure(THREE).errors[0]
    site.pair.both(f"head -c 4 /dev/vg0/{VM}.1 | grep bbbb && lvremove --yes /dev/vg0/{VM}.1")
    assert f"{VM}: new empty disk 1" in mail.configure(THREE).lines
    mail.is_mirrored()
    site.type(HOME, f"kc-vm-start {VM}")
    mail.check(HOME, {0: "a", 1: "\0", 2: "c"})

    site.type(HOME, f"kc-vm-stop --now {VM}")
    assert not mail.configure("1M, absent, absent").errors  # both nodes at once
    mail.is_mirrored()
    site.type(HOME, f"kc-vm-start {VM}")
    mail.check(HOME, {0: "a"})
    assert has_all_writes(site.pair)

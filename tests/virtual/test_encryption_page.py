"""With the commands of docs/encryption.md, no job leaves a guest's data on the system disk. dm-crypt is real."""

from __future__ import annotations

import contextlib
import json
import shlex
import struct
from pathlib import Path

import pytest

from tests.cli.printing_guest import DEFINITION
from tests.lab import package, setup, uml, virtual
from tests.lab.host import Unavailable
from tests.lab.manual_steps import section, steps
from tests.lab.pair import NODES

PATIENCE = 300
RECORD = "PATIENT-RECORD-0815"  # a guest's disks repeat it, and the commands in the journal do not
FOLDER = "/var/lib/kisscluster/scratch"
LUKS_DISKS, SWAP_DISK, SWAP_ID = ("ubdb", "ubdc"), "/dev/ubdd", "0000cafe-01"
UNLOCK = " && ".join(f"echo words | cryptsetup open /dev/{disk} {disk}" for disk in LUKS_DISKS)
FIND_DISKS = "udevadm trigger --settle --action=add --subsystem-match=block"  # a laboratory's boot does not
RESTIC = "restic -q -r /run/restic -p /etc/kisscluster/backup.password"


class EncryptedPair(uml.UmlPair):
    disks = {"web1": 11 << 10, "web2": 11 << 10, "swap": 65}  # noqa: RUF012
    disk_prefix = "/dev/mapper/ubd"

    def _make_disk(self, path: Path) -> None:
        super()._make_disk(path)
        if path.stem == "swap":  # a DOS table with one partition
            with path.open("r+b") as disk:
                disk.write(struct.pack("<440xI2x4xB3xII48xH", 0xCAFE, 0x82, 2048, 64 << 11, 0xAA55))


def install_as_the_last_release(pair: EncryptedPair) -> None:
    """Only the guests' disks are encrypted."""
    for node in NODES:
        pair.booted(node)
    quick = "--pbkdf pbkdf2 --pbkdf-force-iterations 1000"
    for disk in LUKS_DISKS:
        pair.both(f"echo words | cryptsetup luksFormat {quick} --sector-size 512 /dev/{disk}", PATIENCE)
    pair.both(f"{FIND_DISKS} && {UNLOCK} && mkswap {SWAP_DISK}1 && echo {SWAP_DISK}1 none swap sw >> /etc/fstab && "
              "swapon -a", PATIENCE)
    virtual.make_volumes(pair)
    pair.both(f"for disk in /dev/vg0/web1*; do yes {RECORD} | head -c 1M | dd of=$disk bs=4k seek=1 conv=fsync; done")
    virtual.write_config(pair, backup="restic:/run/restic", **setup.SLOW)
    pair.both(f"umask 077; echo words > /etc/kisscluster/backup.password; {RESTIC} init", PATIENCE)
    virtual.mirror(pair)
    virtual.start(pair)
    pair.both("systemctl mask --now kc-night.timer")


def problems(pair: EncryptedPair, node: str) -> dict[str, str]:
    """The node's own, with their commands."""
    shown = json.loads(pair.run(node, "kc-status --json", check=False).stdout)["problems"]
    return {one["topic"]: one["command"] for one in shown if one["about"] == "pair"}


def type_section(pair: EncryptedPair, node: str, heading: str) -> None:
    (step,) = steps(section("encryption", heading))
    script = "\n".join(line for line in step.lines if not line.startswith("apt install"))
    pair.run(node, shlex.join(["sh", "-ec", script.replace("SWAP_ID", SWAP_ID)]), PATIENCE)


def is_on_system_disk(pair: EncryptedPair, node: str) -> bool:
    pair.run(node, "sync", PATIENCE)
    for name in ("root.cow", "swap.raw"):
        with (pair.directory / node / name).open("rb") as disk:
            while block := disk.read(1 << 24):
                if f"{RECORD}\n".encode() * 4 in block:
                    return True
    return False


def snapshot(pair: EncryptedPair, options: str = "") -> None:
    pair.run("node1", f"kc-snapshot {options} web1", PATIENCE)
    before = pair.acknowledged("web1")
    pair.wait(lambda: pair.acknowledged("web1") > before + 1, PATIENCE, "web1 overwrites a block")
    pair.run("node1", "sync && kc-rollback --yes web1", PATIENCE)
    pair.wait(lambda: virtual.counts(pair, "web1", "node1"), PATIENCE, "web1 runs again")


def run_all_jobs(pair: EncryptedPair) -> None:
    """With Linux's usual delay, a file of a few seconds would never reach its disk."""
    pair.run("node1", "echo 20 | tee /proc/sys/vm/dirty_expire_centisecs /proc/sys/vm/dirty_writeback_centisecs")
    pair.run("node1", "kc-backup --speed 1 web1", PATIENCE)
    done = pair.run("node1", "kc-prove --timeout 15 web1", PATIENCE, check=False)
    assert "no login, no agent" in done.stderr or "too little CPU time" in done.stderr, "it ran, but has no prompt"
    pair.run("node1", "cd /run && mkdir backup && kc-backup web1 backup && tar -cf web1.tar -C backup/web1_* . && "
                      "kc-restore --yes /run/web1.tar", PATIENCE)
    pair.wait(lambda: virtual.counts(pair, "web1", "node1"), PATIENCE, "web1 runs again")
    snapshot(pair)


def reboot_and_unlock(pair: EncryptedPair, node: str) -> None:
    pair.run(node, "sync", PATIENCE)
    pair.power_off(node)
    pair.power_on(node)
    pair.run(node, FIND_DISKS, PATIENCE)
    pair.booted_without_volumes(node, PATIENCE)
    pair.wait(lambda: "/dev/dm-" in pair.read(node, "/proc/swaps"), PATIENCE, "the swap is encrypted")
    pair.run(node, f"systemctl is-active kc-heartbeat.service && ! mountpoint {FOLDER}")
    refused = pair.run(node, "kc-prove /mnt/backup", PATIENCE, check=False)
    assert refused.returncode == 78 and FOLDER in refused.stderr, refused.stderr
    pair.run(node, UNLOCK, PATIENCE)
    pair.wait(lambda: FOLDER in pair.read(node, "/proc/mounts"), PATIENCE, "unlocking mounts the folder")


@pytest.mark.hours
def test_raw_system_disk_has_no_block_of_a_guest_after_all_jobs() -> None:
    if not uml.boots(package.deb()):
        raise Unavailable("User-Mode Linux does not boot here: apt install user-mode-linux, on Debian 12")
    more = ("cryptsetup", "systemd-cryptsetup", "restic", "e2fsprogs")
    # With three volumes, a busy node of this kind exceeds the backup's limit for pausing the guest
    with contextlib.closing(EncryptedPair(package.deb(), more, volumes=1)) as pair:
        try:
            install_as_the_last_release(pair)
            pair.wait(lambda: all({"scratch", "swap"} <= problems(pair, node).keys() for node in NODES), 120, "alarms")
            print(pair.run("node1", "kc-status", check=False).stdout)
            for job in ("kc-backup", "kc-snapshot"):
                assert pair.run("node1", f"{job} web1", PATIENCE, check=False).returncode == 78

            type_section(pair, "node1", "The scratch folder")
            pair.run("node2", problems(pair, "node2")["scratch"], PATIENCE)
            for node in NODES:
                type_section(pair, node, "The swap")
            pair.wait(lambda: not any({"scratch", "swap"} & problems(pair, node).keys() for node in NODES), 120, "well")

            run_all_jobs(pair)
            assert not any(is_on_system_disk(pair, node) for node in NODES)
            snapshot(pair, "--scratch /var/lib/kisscluster")
            assert is_on_system_disk(pair, "node1"), "the search finds what a snapshot of 0.10 leaves"

            pair.write("node2", "/mnt/backup/mail.yml", DEFINITION)
            reboot_and_unlock(pair, "node2")
        except AssertionError:
            print(virtual.story(pair))
            raise

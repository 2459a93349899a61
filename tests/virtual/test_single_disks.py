"""On the kernel's DRBD and on LVM, one disk of three is restored, and a fourth is added from an image.

The guest is stopped for its backups: User-Mode Linux can take too long to prepare three disks of a running one.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.lab import package, playbook, setup, uml, virtual
from tests.lab.host import Unavailable
from tests.lab.long_resync import Site
from tests.lab.pair import NODES, VMS

pytestmark = pytest.mark.hours

VM, HOME, PEER = "web1", *NODES
PACKAGES = ("cryptsetup", "systemd-cryptsetup", "restic", "e2fsprogs")  # test_encryption_page.py has the same system
STORES = {"folder": "/srv/store", "ssh": f"{PEER}:/srv/remote", "restic": "restic:/run/restic"}
RESTIC = "umask 077; echo words > /etc/kisscluster/backup.password"
RESTIC += " && restic -q -r /run/restic -p /etc/kisscluster/backup.password init"
BLOCK = 256  # of 4 KiB; the guest does not use it
WRITE = f"head -c 4k /dev/zero | tr '\\0' {{}} | dd of={{}} bs=4k seek={BLOCK} iflag=fullblock oflag=direct conv=fsync"
# In place of qemu-img: it writes one block, and kills the restore
KILLER = f"""#!/bin/sh
case " $* " in *" -tnone "*) ;; *) exec /usr/bin/qemu-img "$@" ;; esac
for device; do :; done
{WRITE.format("h", "$device")}
kill -9 $PPID
"""


class RoomyPair(uml.UmlPair):
    disks = dict.fromkeys(VMS, 64)


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    if not uml.boots(package.deb()):
        raise Unavailable("User-Mode Linux does not boot here: apt install user-mode-linux, on Debian 12")
    with contextlib.closing(RoomyPair(package.deb(), PACKAGES, volumes=3)) as pair:
        virtual.prepare(pair)
        virtual.write_config(pair, deadtime=8, **setup.SETTINGS)
        virtual.mirror(pair)
        for node in NODES:
            for name in VMS:
                pair.write(node, f"/var/lib/kisscluster/words/stopped/{name}", "yes 1\n")
        made = Site(pair)
        made.type(HOME, RESTIC)
        pair.both("mkdir /srv/store /srv/remote && systemctl mask kc-night.timer && "
                  "systemctl start ssh.service kisscluster.target", 180)
        virtual.steady(pair)
        yield made
        print(virtual.story(pair))


def write(site: Site, letters: str) -> None:
    """One for each disk, through DRBD. The lock keeps kc-demote out."""
    lines = [WRITE.format(letter, f"/dev/drbd/by-res/{VM}/{number}") for number, letter in enumerate(letters)]
    script = " && ".join([f"drbdadm primary {VM}", *lines, f"drbdadm secondary {VM}"])
    site.type(HOME, f'flock /run/kisscluster/lock/{VM} sh -c "{script}" 2>&1')


def holds(site: Site, letters: str) -> bool:
    """Each disk has its letter, on both nodes."""
    paths = [f"$(drbdadm sh-ll-dev {VM}/{number})" for number in range(len(letters))]
    reads = [f"dd if={path} bs=4k skip={BLOCK} count=1 iflag=direct status=none" for path in paths]
    return site.pair.both("; ".join(reads)) == ["".join(letter * 4096 for letter in letters)] * 2


def stays_down(site: Site, why: str) -> None:
    for node in NODES:
        site.until(node, f"! grep -q Primary /run/kisscluster/drbd/{VM} /run/kisscluster/peer/drbd/{VM}")
        assert why in site.type(node, f"kc-vm-start {VM}", 107)
        site.type(node, f"! systemctl is-active kc-vm@{VM}.service")


@pytest.mark.parametrize("kind", STORES)
def test_first_disk_gets_its_old_data_on_both_nodes_and_the_others_keep_theirs(site: Site, kind: str) -> None:
    file = "/etc/kisscluster/kisscluster.conf"
    site.pair.both(f"sed -i '/^backup *=/d' {file} && sed -i '1i backup = {STORES[kind]}' {file}")
    write(site, "abc")
    site.type(HOME, f"until kc-backup {VM}; do test $? = 75 || exit; done")  # until both nodes know that it is in sync
    write(site, "xyz")
    assert site.type(HOME, f"kc-restore --yes --disk 0 {VM}").count("keeps its data") == 2
    assert holds(site, "ayz")


def test_interrupted_restore_keeps_the_guest_down_until_that_disk_is_restored(site: Site) -> None:
    backup = site.type(HOME, f"echo {STORES['folder']}/{VM}_*").strip()
    write(site, "uvw")
    site.type(HOME, f"kc-vm-start {VM}")
    site.pair.write(HOME, "/root/killer/qemu-img", KILLER, 0o755)
    site.type(HOME, f"PATH=/root/killer:$PATH kc-restore --yes --disk 0 {backup}; exit", 137)
    stays_down(site, "run this again: kc-restore --disk 0 ")
    assert holds(site, "hvw")
    assert "would leave disk 0 partly" in site.type(PEER, f"kc-restore --yes --disk 1 {HOME}:{backup}", 107)
    site.type(PEER, f"kc-restore --disk 0 {HOME}:{backup}")
    site.writes(HOME, VM)
    assert holds(site, "avw")


def test_added_disk_is_filled_from_its_image_before_the_guest_can_start(site: Site, tmp_path: Path) -> None:
    def configure(ask: playbook.Ask) -> playbook.Run:
        with ThreadPoolExecutor(len(NODES)) as pool:
            done = playbook.play(ask, NODES, tmp_path / "definitions", [VM], each=pool.map)
        print(*done.lines, *done.notes, *done.errors, sep="\n")
        return done

    def until_the_copy(node: str, verb: str, request: Any) -> dict[str, Any]:
        if verb == "take" and "CopyPiece" in map(playbook.kind, request):
            return {"errors": [[VM, "interrupted"]]}
        return site.ask(node, verb, request)

    (tmp_path / "definitions/vm").mkdir(parents=True)
    keys = setup.vm_conf(VM, **site.pair.guests).replace(" = ", ": ")
    added = "disks: [3M, 3M, 3M, 3M]\nimport: [none, none, none, /root/data.raw]\n"
    (tmp_path / f"definitions/vm/{VM}.yml").write_text(keys + added)
    site.type(HOME, f"head -c 2M /dev/zero | tr '\\0' i > /root/data.raw && kc-vm-stop --now {VM}")
    site.has_demoted(HOME, VM)
    write(site, "klm")
    assert configure(until_the_copy).errors == ["interrupted"]
    stays_down(site, "the import or removal of a disk is not finished")
    assert any("new disk 3 from /root/data.raw" in line for line in configure(site.ask).lines)
    assert holds(site, "klmi")
    site.type(HOME, f"kc-vm-start {VM}")
    site.writes(HOME, VM)

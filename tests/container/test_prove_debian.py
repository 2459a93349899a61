"""kc-prove with backups of a real Debian server that has UEFI and a TPM: one that boots, and some that do not."""

from __future__ import annotations

import re
import struct
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kisscluster.backup.verify.boot_verdict import CONSOLE
from tests.container.conftest import make_healthy, third_guest
from tests.container.preparation import set_up_ssh
from tests.lab import cloud_guest, package, screenshot, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS

pytestmark = pytest.mark.hours
BOOT, SHORT_TIMEOUT = 400, 150  # seconds under tcg, on a busy machine; it takes a minute
ROUND = 900  # seconds for the boot tests of three broken backups
MAC = "52:54:00:12:34:77"
STORE = "/srv/backup"
FIRMWARE = "/usr/share/OVMF/OVMF_VARS_4M.fd"
DEFINITION = f"""\
# As it was at 2026-12-21 02:00:00 +0000. To have it back: kc-restore(8)
node: node1
memory: 384
cpus: 2
bridge: [br0]
mac: ["{MAC}"]
accel: tcg
hardware: 4
cpu: x86-64-v2
firmware: uefi
tpm: "yes"
disks: [2G]
nvram: firmware.fd
tpm_state: tpm.state
"""
# Records each frame with the guest's MAC address on any network of the node
SNIFF = f"""\
import socket
heard = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
open("/root/listens", "w").close()
while True:
    if heard.recv(2000)[6:12] == bytes.fromhex("{MAC.replace(':', '')}"):
        open("/root/heard", "a").write("frame\\n")
"""

# The guest offers no login and no agent until it has tried all addresses of the LAN, and got no answer
ISOLATED = "Silence on all lines"
UNIT = "[Service]\nType=oneshot\nExecStart=/bin/sh /etc/send\n"
AFTER = "[Unit]\nRequires=send.service\nAfter=send.service\n"
SIGNS_OF_A_BOOT = ("serial-getty@ttyS0", "getty@tty1", "qemu-guest-agent")
SEND = f"""\
until card=$(ls /sys/class/net | grep ^enp); do sleep 0.2; done
ip link set $card up
ip address add 192.0.2.77/24 dev $card
sent() {{ cat /sys/class/net/$card/statistics/tx_packets; }}
before=$(sent)
for to in 192.0.2.1 192.0.2.11 192.0.2.12
do
    busybox arping -q -c 2 -I $card $to && exit 1
    busybox ping -q -c 1 -W 1 $to && exit 1
done
test $(sent) -gt $((before + 5)) && echo {ISOLATED} > /etc/issue
"""
PROVE = f"#!/bin/sh\nexec /usr/bin/kc-prove --timeout {SHORT_TIMEOUT} \"$@\"\n"  # the default is 900 s


@pytest.fixture(scope="module")
def pair() -> Iterator[ContainerPair]:
    """With a third guest, ssh between the nodes, and mail."""
    with third_guest("node2"):
        made = ContainerPair(package.deb())
        try:
            make_healthy(made)
            set_up_ssh(made)
            made.write("node1", "/root/sniff.py", SNIFF)
            made.run("node1", "python3 /root/sniff.py > /dev/null 2>&1 < /dev/null &")
            yield made
        finally:
            made.close()


def write_backup(pair: ContainerPair, node: str, vm: str, disk: Path) -> str:
    """Put a backup of that disk into the node's store, and return its folder."""
    folder = f"{STORE}/{vm}_2026-12-21_020000"
    pair.run(node, f"mkdir -p {folder}; cp {FIRMWARE} {folder}/firmware.fd; truncate -s 4M {folder}/tpm.state")
    pair.write(node, f"{folder}/{vm}.yml", DEFINITION)
    there = pair.nodes[node].root / folder.lstrip("/") / "disk0.qcow2"
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", disk, there], check=True)
    return folder


def edited_disk(folder: Path, *commands: str) -> Path:
    """A copy of the guest's disk, changed by these commands of debugfs(8)."""
    disk, system = folder / "disk.raw", folder / "system.raw"
    subprocess.run(["cp", "--sparse=always", cloud_guest.disk(), disk], check=True)
    start, size = struct.unpack("<2I", disk.read_bytes()[470:478])  # of the second partition
    part = [f"if={disk}", f"of={system}", "bs=512", "conv=sparse"]
    subprocess.run(["dd", *part, f"skip={start}", f"count={size}", "status=none"], check=True)
    (folder / "commands").write_text("\n".join(commands))
    done = subprocess.run(["debugfs", "-w", "-f", folder / "commands", system], capture_output=True, text=True)
    assert "not found" not in done.stderr, done.stderr
    back = ["bs=512", "conv=notrunc", f"seek={start}", "status=none"]
    subprocess.run(["dd", f"if={system}", f"of={disk}", *back], check=True)
    return disk


def write_commands(folder: Path, path: str, text: str) -> list[str]:
    """The debugfs commands that create that file."""
    file = folder / path.replace("/", "_")
    file.write_text(text)
    return [f"write {file} {path}"]


def both(pair: ContainerPair, command: str) -> list[str]:
    return [pair.run(node, command).stdout for node in NODES]


def read_evidence(pair: ContainerPair, node: str, name: str) -> bytes:
    return (pair.nodes[node].root / "var/lib/kisscluster/screen" / name).read_bytes()


def test_boot_test_of_a_debian_backup_succeeds_without_reaching_any_network(
        pair: ContainerPair, tmp_path: Path) -> None:
    units = "/etc/systemd/system"
    commands = [*write_commands(tmp_path, "/etc/send", SEND), *write_commands(tmp_path, f"{units}/send.service", UNIT)]
    for sign in SIGNS_OF_A_BOOT:
        folder = f"{units}/{sign}.service.d"
        commands += [f"mkdir {folder}", *write_commands(tmp_path, f"{folder}/after.conf", AFTER)]
    folder = write_backup(pair, "node1", "shop", edited_disk(tmp_path, *commands))
    done = pair.run("node1", f"kc-prove --timeout {BOOT} {folder}", timeout=BOOT + 60, check=False)
    print(done.stdout, done.stderr, pair.run("node1", "journalctl -t kc-prove -o cat").stdout)
    assert done.returncode == 0
    print(read_evidence(pair, "node1", "shop.other.txt").decode())
    for node in NODES:
        shown = screenshot.text(read_evidence(pair, node, "shop.other.png"))
        print(shown)
        assert ISOLATED in shown and re.search(r"^\S+ login:( .)?$", shown, re.M)  # the cursor blinks
    assert pair.run("node1", "test -e /root/listens && test ! -e /root/heard").returncode == 0


def without_its_loader(folder: Path) -> Path:
    """The firmware then tries to boot from the network."""
    disk = edited_disk(folder)
    with disk.open("r+b") as stream:
        stream.seek(cloud_guest.START)
        stream.write(bytes(1 << 20))
    return disk


def with_an_empty_init(folder: Path) -> Path:
    init = "/usr/lib/systemd/systemd"
    return edited_disk(folder, f"rm {init}", *write_commands(folder, init, ""))


def with_a_disk_that_its_definition_lacks(folder: Path) -> Path:
    fstab = write_commands(folder, "/etc/fstab", "/dev/sdb /srv ext4 defaults 0 2\n")
    return edited_disk(folder, "rm /etc/fstab", *fstab)


@pytest.mark.rare
def test_backups_that_do_not_boot_are_reported_with_a_screenshot(pair: ContainerPair, tmp_path: Path) -> None:
    """Both nodes report them, root gets the screenshots by mail, and the backups are unchanged."""
    now = int(time.time())
    at = time.strftime("%H:%M", time.localtime(now - 600))
    broken = {"web1": without_its_loader, "web2": with_an_empty_init, "web3": with_a_disk_that_its_definition_lacks}
    for vm, damage in broken.items():
        (tmp_path / vm).mkdir()
        write_backup(pair, VMS[vm].home, vm, damage(tmp_path / vm))
        for node in NODES:
            for kind, when, text in (("backup", now, f"{STORE}/{vm}_2026-12-21_020000"), ("compare", now, "the same"),
                                     ("prove", now - 8 * 86400, f"in 60 s from {vm}_2026-12-14_020000: {CONSOLE}")):
                pair.write(node, f"/var/lib/kisscluster/past/{kind}/{vm}", f"{when} {text}\n")
    for node in NODES:
        pair.write(node, "/usr/sbin/sendmail", "#!/bin/sh\ncat >> /root/mail\n", 0o755)
        pair.write(node, "/usr/local/bin/kc-prove", PROVE, 0o755)
        pair.run(node, f"mkdir -p {STORE}")
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(**setup.SETTINGS, backup=STORE, backup_at=at))
    checksums = f"cd {STORE}; find . -path './web*' -type f -printf '%p %s %T@ ' -exec md5sum {{}} +"
    before = both(pair, checksums)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: pair.run(node, "systemctl start kc-night.service", ROUND), NODES))

    assert both(pair, checksums) == before
    for node in NODES:
        status = pair.run(node, "kc-status", check=False).stdout
        print(status)
        assert all(f"kc-prove {vm}\n" in status for vm in broken)
        assert any(map(bool, (read_evidence(pair, node, f"{vm}.bad.png") for vm in broken)))
    shown = screenshot.text(read_evidence(pair, "node1", "web2.bad.png"))
    assert "Kernel panic" in shown, shown
    for vm in broken:
        mailed = f"""grep -s 'filename="{vm}.bad.png"' /root/mail || true"""
        pair.wait(lambda: any(both(pair, mailed)), 180, f"root has what {vm} showed")  # noqa: B023

"""kc-restore with disks that are files: what is written, what is asked, and what stays as it is."""

import json
import os
import pty
import re
import shutil
import subprocess
import threading
import time
from pathlib import Path

import pytest

from kisscluster.backup.store import reader
from kisscluster.backup.store.disk_image import Progress
from kisscluster.backup.store.saved_definition import for_backup
from kisscluster.base import clock
from kisscluster.base.config import load, load_vm
from kisscluster.base.state import State
from kisscluster.toolkit import peer_ssh
from tests.cli.node import DEAD, FakeNode, is_waited_for, put, until

MIB = 1 << 20
SIZES = {0: 4 * MIB, 1: 2 * MIB, 100: MIB}
NEW = "Connected Secondary/Secondary UpToDate/UpToDate r"
# Of a guest's definition kc-configure makes its file and its disks
CONFIGURE = """\
#!/bin/sh -e
for vm; do :; done
cp {etc}/definitions/vm/$vm.yml {base}/configured
mkdir -p {base}/by-res/$vm
for volume in 0 1 100
do
    head -c 4194304 /dev/zero > {base}/drbd3$volume
    ln -sf {base}/drbd3$volume {base}/by-res/$vm/$volume
    printf '%s: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\\n' 3$volume >> {base}/proc
done
printf 'node = node1\\nmemory = 64\\ncpus = 1\\nbridge = br0\\nfirmware = uefi\\n' > {etc}/vm/$vm.conf
"""


@pytest.fixture
def guest(node: FakeNode) -> dict[int, Path]:
    """web1 with two disks and a firmware that remembers something."""
    (node.base / "bin/setpriv").unlink()  # here it is to do what it does
    program = node.base / "bin/kc-configure"
    program.write_text(CONFIGURE.format(etc=node.etc, base=node.base))
    program.chmod(0o755)
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text() + "firmware = uefi\n")
    node.is_heard()
    return node.volumes("web1", SIZES, 21)


@pytest.fixture
def backup(node: FakeNode, guest: dict[int, Path]) -> Path:
    """As kc-backup makes it: a disk with a hole, a small one, and the firmware's variables."""
    folder = node.base / "backup/web1_2026-12-21_020000"
    folder.mkdir(parents=True)
    disks = {"disk0.qcow2": (3 * MIB, "write -P 7 1M 64k"), "disk1.qcow2": (2 * MIB, "write -P 8 0 2M")}
    for name, (size, words) in disks.items():
        subprocess.run(["qemu-img", "create", "-qf", "qcow2", folder / name, str(size)], check=True)
        subprocess.run(["qemu-io", "-f", "qcow2", "-c", words, folder / name], check=True, stdout=subprocess.DEVNULL)
    (folder / "firmware.fd").write_bytes(b"vars" * 1024)
    os.environ["KC_NODE"] = "node1"
    vm = load_vm(load(str(node.etc / "kisscluster.conf"), mine="node1"), "web1")
    files = {"import": list(disks), "nvram": ["firmware.fd"]}
    text = for_backup(vm, "2026-12-21 02:00:00 +0000", str(folder), [3 * MIB, 2 * MIB], files)
    (folder / "web1.yml").write_text(text)
    return folder


def is_restored(disks: dict[int, Path]) -> bool:
    """What was there before is gone, below the holes and behind the end, too."""
    first, second, firmware = (disks[number].read_bytes() for number in SIZES)
    whole = bytes(MIB) + b"\7" * 65536
    return (first == whole.ljust(len(first), b"\0") and second == (b"\10" * (2 * MIB)).ljust(len(second), b"\0")
            and firmware == (b"vars" * 1024).ljust(len(firmware), b"\0"))


def test_in_its_place(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    before = node.snapshot()
    asked = node.call("kc-restore", str(backup))
    assert asked.returncode == 107 and node.snapshot() == before and guest[0].read_bytes()[:4] == b"old "
    assert "web1 will be as it was at 2026-12-21 02:00:00 +0000" in asked.stderr
    assert "disk 0, 4M: will be overwritten; its image has 3M, and the rest will be empty" in asked.stderr
    assert "disk 1, 2M: will be overwritten\n" in asked.stderr
    assert "firmware variables: will be overwritten" in asked.stderr
    node.called()
    with node.qemu():
        done = node.call("kc-restore", "--yes", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=node1\n"), done.stderr
    assert is_restored(guest)
    calls = [line for line in node.called() if "web1" in line and "show" not in line]
    assert calls[:4] == ["systemctl stop kc-vm@web1.service", "systemctl stop kc-promote@web1.service",
                         "drbdadm primary web1", "drbdadm secondary web1"]
    assert calls[-1] == "systemctl start kc-vm@web1.service"


@pytest.mark.parametrize("pack", ["tar -cf {0}.tar", "tar -czf {0}.tgz", "tar -I zstd -cf {0}.tar.zst"])
def test_from_an_archive(node: FakeNode, guest: dict[int, Path], backup: Path, pack: str) -> None:
    """One image as a pipe has it, one that can only be read from a file."""
    subprocess.run(["qemu-img", "convert", "-O", "raw", backup / "disk0.qcow2", backup / "disk0.raw"], check=True)
    (backup / "disk0.qcow2").unlink()
    definition = backup / "web1.yml"
    definition.write_text(definition.read_text().replace("disk0.qcow2", "disk0.raw"))
    line = pack.format("backup").split()
    subprocess.run([*line, backup.name], cwd=backup.parent, check=True)
    shutil.rmtree(backup)
    node.facts({"local/stopped/web1": "yes 1"})
    scratch = node.base / "scratch"
    (scratch / "kc-restore.999999999").mkdir(parents=True)  # of one that was killed
    done = node.call("kc-restore", "--yes", "--scratch", str(scratch), str(backup.parent / line[-1]))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=no\n"), done.stderr
    assert "stays stopped until: kc-vm-start web1" in done.stderr
    assert is_restored(guest) and not list(scratch.iterdir())


def test_the_newest_one_in_the_store(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    for command in ("kc-restore", "kc-backup"):
        assert "no line `backup`" in node.call(command, "web1").stderr
    own = node.etc / "vm/web1.conf"
    before = own.read_text()
    own.write_text(f"{before}backup = no\n")
    assert "web1's configuration has `backup = no`" in node.call("kc-restore", "web1").stderr
    own.write_text(before)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {backup.parent}\n" + conf.read_text())
    older = backup.with_name("web1_2026-12-20_020000")
    older.mkdir()
    (older / "web1.yml").write_text("# web1, as it was at 2026-12-20 02:00:00 +0000.\ndisks: [3M, 2M]\n")
    assert "as it was at 2026-12-21" in node.call("kc-restore", "web1").stderr
    assert "as it was at 2026-12-20" in node.call("kc-restore", older.name).stderr
    gone = node.call("kc-restore", "web1_2026-12-19_020000")
    assert gone.returncode == 69 and "on node1 or node2, found none; node2: " in gone.stderr, "node2 may have it"


# On node2 the store is another folder; {silent}: addresses that do not let anybody in
NODE2 = """\
#!/bin/sh
for line; do :; done
case " $* " in {silent}) echo "Connection timed out" >&2; exit 255 ;; esac
echo Welcome; echo Welcome >&2; printf 'to node2: '
eval "$(echo "$line" | sed "s,{here},{there},g; s,/etc/fstab,{there}/fstab,")"
"""


class Two:
    """Each node has a folder of its own, and node1 a backup in it, of the 21st."""

    def __init__(self, node: FakeNode, backup: Path) -> None:
        self.node, self.here, self.there = node, backup.parent, node.base / "node2"
        conf = node.etc / "kisscluster.conf"
        conf.write_text(f"backup = {self.here}\n" + conf.read_text())
        self.there.mkdir()
        (self.there / "fstab").write_text("# backups\nUUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw 0 0\n")
        self.silence("none")

    def silence(self, which: str) -> None:
        (self.node.base / "bin/ssh").write_text(NODE2.format(silent=which, here=self.here, there=self.there))

    def add(self, folder: Path, day: int, vm: str = "web1") -> str:
        """One of another day."""
        new = folder / f"{vm}_2026-12-{day}_020000"
        new.mkdir()
        (new / f"{vm}.yml").write_text(f"# {vm}, as it was at 2026-12-{day} 02:00:00 +0000.\ndisks: [3M, 2M]\n")
        return new.name

    def last(self, name: str) -> None:
        """Both nodes remember that this was the last one."""
        self.node.facts({f"../lib/past/backup/{name.partition('_')[0]}": f"1797000000 {self.here}/{name}"})

    def asked(self, name: str) -> str:
        return self.node.call("kc-restore", name).stderr


@pytest.fixture
def two(node: FakeNode, guest: dict[int, Path], backup: Path) -> Two:
    return Two(node, backup)


def test_in_the_other_nodes_folder(two: Two, backup: Path) -> None:
    newest, older = two.add(two.there, 22), two.add(two.there, 18)
    (two.there / "web1_my own copy").mkdir()
    (two.there / "web1_my own copy/web1.yml").touch()
    assert f"from 10.0.0.2:{two.here}/{newest}\n" in two.asked("web1"), "also where nobody remembers that it was made"
    assert f"from {backup}\n" in two.asked(backup.name)
    for typed in (older, f"{two.here}/{older}"):  # as kc-backup has told it there
        assert f"from 10.0.0.2:{two.here}/{older}\n" in two.asked(typed)
    assert "expected web7 in" not in two.asked("web7")
    assert f"expected a backup of web7 in {two.here} on node1 or node2, found none\n" in two.asked("web7")
    two.silence("*10.0.0.2*")
    assert f"from 192.0.2.12:{two.here}/{newest}\n" in two.asked("web1"), "by the other network"


def test_the_other_node_is_silent(two: Two, backup: Path) -> None:
    """Nobody is taken back further than he wants to go."""
    two.silence("*")
    assert f"from {backup}\n" in two.asked("web1")
    two.last("web1_2026-12-22_020000")
    told = two.asked("web1")
    assert f"expected web1_2026-12-22_020000 in {two.here} on node1 or node2, found {backup.name}; node2: " in told
    two.last("web1_2099-12-22_020000")
    assert f"from {backup}\n" in two.asked("web1"), "that clock was wrong"
    assert "found none; node2: Connection timed out\n" in two.asked("web1_2026-12-22_020000")


def test_a_guest_with_a_store_of_its_own_that_is_gone(two: Two) -> None:
    """With its file the line `backup` in it is gone, too."""
    two.node.facts({"../lib/past/backup/web7": "1797000000 nas:/srv/web7/web7_2026-12-21_020000.tar.zst"})
    told = two.asked("web7")
    assert "found none; the last one was made elsewhere: nas:/srv/web7/web7_2026-12-21_020000.tar.zst\n" in told


def test_a_dead_node_is_not_waited_for(two: Two, backup: Path) -> None:
    two.last(backup.name)
    two.node.links(DEAD)
    (two.node.base / "bin/ssh").write_text(f"#!/bin/sh\ntouch {two.node.base}/asked\nexit 255\n")
    assert f"from {backup}\n" in two.asked("web1") and not (two.node.base / "asked").exists()


def test_without_a_folder_of_its_own(two: Two, backup: Path) -> None:
    """As on a node whose disk for the backups is not there."""
    shutil.rmtree(two.here)
    assert "No such file or directory: expected an existing folder" in two.asked("web1")
    older = two.add(two.there, 18)
    assert f"from 10.0.0.2:{two.here}/{older}\n" in two.asked("web1")
    two.last(backup.name)
    assert f"expected {backup.name} in {two.here} on node1 or node2, found {older}; " in two.asked("web1")


def test_a_disk_that_is_not_mounted_there(two: Two, backup: Path) -> None:
    """What lies below its mount point is not what was backed up."""
    two.last("web1_2026-12-22_020000")
    assert f"from {backup}\n" in two.asked("web1"), "a person has removed the newest"
    with (two.there / "fstab").open("a") as stream:
        stream.write(f"UUID=3 {two.there} ext4 nofail 0 2\n")
    assert f"found {backup.name}; 10.0.0.2:{two.here}: {two.there} is not mounted\n" in two.asked("web1")


def test_a_folder_that_lets_nobody_in(two: Two, backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As a file server that knows no root."""
    older, look = two.add(two.there, 18), os.listdir

    def listdir(path: str) -> list[str]:
        if path == str(two.here):
            raise PermissionError(13, "Permission denied", path)
        return look(path)

    monkeypatch.setattr(os, "listdir", listdir)  # the command is a copy of this process
    assert f"from 10.0.0.2:{two.here}/{older}\n" in two.asked("web1")
    assert f"found none; {two.here}: Permission denied\n" in two.asked(backup.name)


def test_a_folder_of_both_nodes(two: Two, backup: Path) -> None:
    """It is read here, not over the network."""
    shutil.rmtree(two.there)
    two.there.symlink_to(two.here)
    assert f"from {backup}\n" in two.asked("web1")


def test_a_guest_that_is_called_as_a_backup_is(two: Two) -> None:
    name = "web1_2026-12-21_020000"
    two.node.volumes(name, SIZES, 31)
    (two.node.etc / f"vm/{name}.conf").write_text((two.node.etc / "vm/web1.conf").read_text())
    own = two.add(two.here, 22, name)
    assert f"from {two.here}/{own}\n" in two.asked(name)


def test_from_another_machine(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    log = node.base / "ssh.log"
    (node.base / "bin/ssh").write_text(f'#!/bin/sh\necho "$@" >> {log}\nfor line; do :; done\n'
                                       f'case $* in *root@*) exit 255 ;; esac\neval "$line"\n')
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", f"backup@nas:{backup}")
    assert done.returncode == 0 and is_restored(guest), done.stderr
    assert " backup@nas " in log.read_text()
    assert node.call("kc-restore", "--yes", f"backup@nas:{backup}x").returncode == 69


def test_a_folder_elsewhere_begins_with_its_texts(node: FakeNode, backup: Path) -> None:
    """Three times kc-restore looks at them, and a disk may take an hour each time."""
    there = backup.rename(backup.with_name("the site's backup"))
    ssh = '#!/bin/sh\nfor line; do :; done\necho Welcome; printf to:\nexec sh -c "$line"\n'
    (node.base / "bin/ssh").write_text(ssh)
    archive = reader.opened(f"nas:{there}", "")
    assert isinstance(archive, reader.Archive)
    packed = subprocess.run(archive.command, env=node.environment(), capture_output=True, check=True).stdout
    seen = subprocess.run(["tar", "-t"], input=packed, capture_output=True, check=True).stdout.decode().split()
    assert seen[0] == "./web1.yml" and sorted(seen) == sorted(f"./{path.name}" for path in there.iterdir())


@pytest.mark.parametrize(("spoil", "why"), [
    ("rm disk1.qcow2", "incomplete backup: disk 1"),
    ("truncate -s 300k disk1.qcow2", "disk1.qcow2: it is damaged or truncated"),
    ("truncate -s -1000 disk1.qcow2", "disk1.qcow2: it is damaged or truncated: copy it again"),
    ("rm web1.yml", "expected a backup"),
    ("qemu-img resize -q -f qcow2 disk1.qcow2 3M", "disk1.qcow2: it has 3 MiB: expected at most 2"),
    ("qemu-img resize -q -f qcow2 disk1.qcow2 3M; sed -i s/2M]/3M]/ web1.yml", "disk 1 has 2M, but its image has 3M"),
])
def test_a_backup_that_is_not_whole_or_does_not_fit(node: FakeNode, guest: dict[int, Path], backup: Path, spoil: str,
                                                    why: str) -> None:
    subprocess.run(spoil, shell=True, cwd=backup, check=True)
    (node.run / "lock").mkdir(exist_ok=True)
    (node.run / "lock/web1:restore").touch()  # of an earlier one
    before = node.snapshot()
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode in (69, 78) and why in done.stderr, done.stderr
    assert node.snapshot() == before and guest[1].read_bytes()[:4] == b"old "
    assert not [line for line in node.called() if "drbdadm" in line or "stop" in line]


def test_a_backup_that_goes_while_it_is_read(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    """Such as by a night on the other node: the guest is not stopped for it."""
    subprocess.run("rm firmware.fd; sed -i /^nvram/d web1.yml", shell=True, cwd=backup, check=True)
    qemu_img = node.base / "bin/qemu-img"
    qemu_img.write_text(f"""#!/bin/sh
PATH={os.environ["PATH"]} qemu-img "$@" || exit
case $* in *convert*size=2097152) rm -r {backup} ;; esac
""")
    qemu_img.chmod(0o755)
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 69 and "No such file" in done.stderr, done.stderr
    assert guest[0].read_bytes()[:4] == b"old " and not (node.run / "local/unfinished/web1").exists()


def test_half_way_back_to_a_snapshot(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    """That could still be ended well: so a person is asked."""
    node.facts({"local/unfinished/web1": "yes 3 node1 kc-rollback --yes web1"})
    asked = node.call("kc-restore", str(backup))
    assert asked.returncode == 107 and "add --yes to confirm" in asked.stderr and guest[0].read_bytes()[:4] == b"old "


@pytest.fixture
def peer(node: FakeNode) -> Path:
    """The configuration of node2, which has no guest."""
    etc = node.base / "node2/etc"
    (etc / "vm").mkdir(parents=True)
    places = f"s,{node.etc},{etc},g; s,{node.run},{etc},g"
    script = f'#!/bin/sh\nfor line; do :; done\neval "$(echo "$line" | sed "{places}")"\n'
    (node.base / "bin/ssh").write_text(script)
    return etc


def test_a_guest_that_only_the_other_node_knows(node: FakeNode, guest: dict[int, Path], backup: Path,
                                                 peer: Path) -> None:
    """It is no new one: its disks are not overwritten without a question."""
    file = node.etc / "vm/web1.conf"
    file.rename(peer / "vm/web1.conf")
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 69 and f"its configuration is missing here: scp -p node2:{file} {file}\n" in done.stderr
    assert guest[0].read_bytes()[:4] == b"old " and not (node.base / "configured").exists()
    (node.base / "bin/ssh").write_text("#!/bin/sh\necho refused >&2\nexit 255\n")
    assert "web1: node2: refused\n" in node.call("kc-restore", "--yes", str(backup)).stderr


def test_where_the_guest_is_gone(node: FakeNode, guest: dict[int, Path], backup: Path, peer: Path) -> None:
    """Its home was a node that this pair does not have."""
    for left in (node.etc / "vm/web1.conf", node.etc / "vm/web2.conf"):
        left.unlink()
    shutil.rmtree(node.base / "by-res/web1")
    (backup / "web1.yml").write_text((backup / "web1.yml").read_text().replace("node: node1", "node: old1"))
    (backup / "_defaults.yml").write_text("pool: vg1\nstop_timeout: 300\nimport: /root/template.qcow2\n")
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=node1\n"), done.stderr
    made = (node.base / "configured").read_text()
    assert "node: node1\n" in made and "disks: [3M, 2M]\n" in made and "import" not in made and "nvram" not in made
    defaults = (node.etc / "definitions/defaults.yml").read_text().splitlines()
    assert [line for line in defaults if not line.startswith("#")] == ["stop_timeout: 300"]
    assert "#   pool: vg1" in defaults and "not taken over from the backup: pool; see the comment" in done.stderr
    assert is_restored({number: node.base / f"drbd3{number}" for number in SIZES})


@pytest.mark.parametrize(("nights", "warns"), [(14, False), (20, True)])
def test_a_history_that_the_next_night_would_delete(node: FakeNode, guest: dict[int, Path], backup: Path, peer: Path,
                                                    nights: int, warns: bool) -> None:
    conf, store = node.etc / "kisscluster.conf", node.base / "history"
    conf.write_text(f"backup = {store}\n{conf.read_text()}")
    for day in range(1, nights + 1):
        put(store / f"web1_2020-01-{day:02}_020000/web1.yml", "")
    (node.etc / "vm/web1.conf").unlink()
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert done.returncode == 0 and ("will delete" in done.stderr) == warns, done.stderr
    assert not warns or "up to 7 of its 20 backups" in done.stderr


def test_a_restore_that_makes_progress_has_no_time_limit(node: FakeNode, guest: dict[int, Path], backup: Path,
                                                         monkeypatch: pytest.MonkeyPatch) -> None:
    write = reader.Folder.write

    def slowly(source: reader.Folder, found: reader.Found, devices: dict[int, str], progress: Progress) -> None:
        for day in range(3):
            with monkeypatch.context() as patch:
                patch.setattr(clock, "monotonic", lambda day=day: time.monotonic() + day * 90000)
                progress(day * step)
        write(source, found, devices, progress)

    monkeypatch.setattr(reader.Folder, "write", slowly)
    node.facts({"local/stopped/web1": "yes 1"})
    step = 0
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 124 and "writing: no progress for 86400 s" in done.stderr
    step = 1
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 0 and is_restored(guest)


def test_a_guest_that_could_not_be_made_never_starts_empty(node: FakeNode, guest: dict[int, Path], backup: Path,
                                                           peer: Path) -> None:
    """The user corrects its definition, and types kc-configure."""
    conf, program = node.etc / "vm/web1.conf", node.base / "bin/kc-configure"
    made = conf.read_text()
    conf.unlink()
    program.write_text("#!/bin/sh\necho no bridge vmbr0 >&2\nexit 1\n")
    done = node.call("kc-restore", str(backup))
    assert done.returncode == 69 and done.stderr.endswith(f"correct that, and run again: kc-restore {backup}\n")
    conf.write_text(made)
    assert "start:web1" not in node.call("kc-failover").stdout
    assert f"kc-restore {backup}" in node.call("kc-status").stdout
    with node.qemu():
        assert node.call("kc-restore", str(backup)).returncode == 0 and is_restored(guest)


def test_what_is_announced_is_what_is_written(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    """The definition has its disks in lines, and only one of the two images."""
    own = backup / "web1.yml"
    own.write_text(own.read_text().replace("disks: [3M, 2M]", "disks:\n  - 3M"))
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 0 and "disk 0, 4M: will be overwritten" in done.stderr
    assert guest[0].read_bytes()[:4] != b"old "
    assert "disk 1, 2M: unchanged" in done.stderr and guest[1].read_bytes()[:4] == b"old "


def test_the_backups_are_listed(two: Two, backup: Path) -> None:
    newer = two.add(two.there, 22, "web2")
    (two.here / "web1_2026-13-45_020000").mkdir()
    done = two.node.call("kc-restore", "--json")
    first, second = json.loads(done.stdout)["backups"]
    assert (first["vm"], first["backup"], first["where"]) == ("web1", backup.name, str(two.here))
    assert abs(time.time() - 1797818400 - first["age"]) < 600 and 2 * MIB < first["size"] < 4 * MIB
    assert (done.returncode, second["backup"], second["where"]) == (0, newer, f"node2:{two.here}")
    two.silence("*")
    done = two.node.call("kc-restore")
    assert done.returncode == 69 and "node2: Connection timed out" in done.stderr and backup.name in done.stdout
    two.node.links(DEAD)
    done = two.node.call("kc-restore")
    assert done.returncode == 69 and "node2 is silent" in done.stderr and backup.name in done.stdout


def test_a_new_guest_needs_both_nodes(node: FakeNode, guest: dict[int, Path], backup: Path) -> None:
    """Or the next kc-configure would make it of what is left, with empty disks."""
    node.links(DEAD)
    before = node.snapshot()
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert done.returncode == 69 and "mail: a new guest is created on both nodes: switch node2 on" in done.stderr
    assert node.snapshot() == before


@pytest.mark.parametrize("identity", ["", "identity: first\n"])
def test_a_guest_that_has_another_name_now(node: FakeNode, guest: dict[int, Path], backup: Path, identity: str) -> None:
    """It is the same one: nobody makes another of it."""
    with (backup / "web1.yml").open("a") as stream:
        stream.write(identity)
    disks = node.volumes("shop", SIZES, 31)
    old = node.etc / "vm/web1.conf"
    (node.etc / "vm/shop.conf").write_text(f"{old.read_text()}identity = {'first' if identity else 'web1'}\n")
    old.unlink()
    if identity:  # the backup alone does not decide whose disks are overwritten
        claimed = node.call("kc-restore", "--yes", str(backup))
        assert claimed.returncode == 107 and f"kc-restore {backup} --as shop\n" in claimed.stderr
        assert "shop will be as it was at" in node.call("kc-restore", str(backup), "--as", "shop").stderr
        (node.etc / "definitions/vm").mkdir(parents=True)
        (node.etc / "definitions/vm/shop.yml").write_text("was: web1\n")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {backup.parent}\n{conf.read_text()}")
    for typed in (str(backup), "shop"):
        assert "shop will be as it was at 2026-12-21 02:00:00 +0000" in node.call("kc-restore", typed).stderr
    assert re.search(rf"^  shop +{backup.name} ", node.call("kc-restore").stdout, re.M)
    node.facts({"local/stopped/shop": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=shop running=no\n") and is_restored(disks), done.stderr
    assert guest[0].read_bytes()[:4] == b"old " and "host name and IP address" not in done.stderr
    taken = "first" if identity else "web1"
    done = node.call("kc-restore", str(backup), "--as", taken)
    assert done.returncode == 2 and f"--as {taken}: shop had that name" in done.stderr, "kc-configure would refuse it"
    done = node.call("kc-restore", str(backup), "--as", "SHOP")
    assert done.returncode == 2 and "--as SHOP: shop differs from it only in case" in done.stderr, "and this one"
    assert len(list(node.etc.glob("definitions/vm/*"))) == bool(identity)


def test_of_two_one_wins(node: FakeNode, guest: dict[int, Path], backup: Path, peer: Path) -> None:
    """The other is told at once where it is being restored."""
    node.facts({"local/stopped/web1": "yes 1"})
    there, here = (folder / "lock/web1:restore" for folder in (peer, node.run))
    for lock in (there, here):
        lock.parent.mkdir(exist_ok=True)
    words = ["flock", str(here), "bash", "-c", "echo; read line", "/kc-restore on node2"]  # as node2 has it done by ssh
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        done = node.call("kc-restore", "--yes", str(backup))
        assert done.returncode == 75 and "held by `kc-restore on node2`, try again" in done.stderr, done.stderr
        assert holder.stdin
        holder.stdin.close()
    conf = node.etc / "kisscluster.conf"
    first = conf.read_text()
    for late in (False, True):  # begun there at the same moment: node1 is the pair's first node, or its second
        if late:
            nodes = first.partition("[nodes]\n")
            one, two = nodes[2].split("  [[node2]]\n")
            conf.write_text(f"{nodes[0]}[nodes]\n  [[node2]]\n{two}{one}")
        with subprocess.Popen(["flock", "--no-fork", there, "sleep", "300"]) as holder:
            until(lambda: State(str(peer)).locked("lock/web1:restore"))

            def give_up() -> None:
                until(lambda: is_waited_for(there))
                holder.kill()

            if not late:
                threading.Thread(target=give_up).start()
            done = node.call("kc-restore", "--yes", str(backup))
            holder.kill()
        assert done.returncode == 75 * late and ("web1 is being restored on node2" in done.stderr) == late, done.stderr


def test_the_other_node_lets_ssh_in_and_hangs(node: FakeNode, guest: dict[int, Path], backup: Path,
                                              monkeypatch: pytest.MonkeyPatch) -> None:
    """As one whose system disk answers no more."""
    monkeypatch.setattr(peer_ssh, "PEER_TIMEOUT", 0.5)
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\necho $$ >> {node.base}/hangs\nexec sleep 1000\n")
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 0 and is_restored(guest), done.stderr
    [pid] = (node.base / "hangs").read_text().split()
    assert not Path(f"/proc/{pid}").exists()


@pytest.mark.parametrize(("more", "status"), [("", 107), ("remove_disks: true\n", 0)])
def test_a_guest_that_was_retired(node: FakeNode, guest: dict[int, Path], backup: Path, peer: Path, more: str,
                                  status: int) -> None:
    """Its disks may have been kept, with all that it wrote since the backup."""
    own = node.etc / "definitions/vm/mail.yml"
    own.parent.mkdir(parents=True)
    own.write_text(f"state: absent\n{more}")
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert done.returncode == status, done.stderr
    assert ("mail was retired, and its disks were kept: their data will be lost" in done.stderr) == bool(status)
    assert own.read_text().startswith("state: absent") == bool(status)


@pytest.mark.parametrize("words", [[], ["--as", "mail"]])
def test_a_dry_run_for_a_new_guest(node: FakeNode, backup: Path, peer: Path, words: list[str]) -> None:
    (node.etc / "vm/web1.conf").unlink()
    done = node.call("kc-restore", "-n", str(backup), *words)
    assert done.returncode == 0 and "kc-configure" in done.stdout + done.stderr, done.stderr
    assert "is restored" not in done.stderr and not (node.base / "configured").exists()


def test_beside_itself(node: FakeNode, guest: dict[int, Path], backup: Path, peer: Path) -> None:
    with (backup / "web1.yml").open("a") as stream:
        stream.write('mac: ["52:54:00:12:34:56"]\nidentity: old\n')
    assert node.call("kc-restore", str(backup), "--as", "web2").returncode == 2
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert (done.returncode, done.stdout) == (0, "vm=mail running=no\n"), done.stderr
    assert "host name and IP address of web1: stop web1 first" in done.stderr
    made = (node.base / "configured").read_text()
    assert "mac" not in made and "identity" not in made
    assert is_restored({number: node.base / f"drbd3{number}" for number in SIZES})
    assert guest[0].read_bytes()[:4] == b"old " and (node.run / "local/stopped/mail").read_text() == "yes 1\n"
    assert "start:mail" not in node.call("kc-failover").stdout
    assert node.call("kc-restore", str(backup), "--as", "mail").returncode == 2


@pytest.mark.parametrize("point", ["primary", "secondary"])
def test_killed_and_typed_again(node: FakeNode, guest: dict[int, Path], backup: Path, point: str) -> None:
    """Before its first byte the guest starts again; after its last one nobody starts it."""
    there, held = node.base / "there", node.base / "held"
    held.touch()
    node.answer("drbdadm", point, f"touch {there}; while test -e {held}; do sleep 0.05; done")
    with node.started("kc-restore", "--yes", str(backup)) as process:
        until(there.exists)
        process.kill()
        process.wait()
    held.unlink()
    assert is_restored(guest) == (point == "secondary")
    assert node.call("kc-quorum").returncode == 0
    assert ("start:web1" in node.call("kc-failover").stdout) == (point == "primary")
    assert point == "primary" or node.call("kc-vm-start", "web1").returncode == 107
    node.facts({"local/stopped/web1": "yes 1"})
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 0 and is_restored(guest)
    node.facts({"local/stopped/web1": "no 2"})
    assert "start:web1" in node.call("kc-failover").stdout


@pytest.mark.parametrize(("said", "status"), [("yes", 0), ("no", 1)])
def test_a_person_is_asked_once(node: FakeNode, guest: dict[int, Path], backup: Path, said: str, status: int) -> None:
    node.facts({"local/stopped/web1": "yes 1"})
    assert "Windows" not in node.call("kc-restore", str(backup)).stderr
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("clock = localtime\n")
    pid, terminal = pty.fork()
    if not pid:
        os.execve(node.argv("kc-restore")[0], node.argv("kc-restore", str(backup)), node.environment())
    with node.beating():
        shown = b""
        while b"Type yes to continue: " not in shown:
            shown += os.read(terminal, 1000)
        assert b"warning: web1 has no VM generation ID" in shown
        os.write(terminal, f"{said}\n".encode())
        try:
            while more := os.read(terminal, 1000):
                shown += more
        except OSError:
            pass  # it has ended
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == status, shown
    assert is_restored(guest) == (said == "yes")

"""The recipe of docs/guests.md that removes one disk, on the pair of tests/life: real commands, modelled DRBD."""

import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing

import pytest
import yaml

from kisscluster.base.run import Completed
from kisscluster.configure import act
from tests.cli.node import until
from tests.life.commands import import_product
from tests.life.machines import MARK_AT, MARK_SIZE, Machines
from tests.life.user import PLAIN
from tests.lint.project import text

pytestmark = [pytest.mark.long, pytest.mark.needs("root")]


@pytest.fixture
def pair(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Machines]:
    """mail has three disks, and a backup. The folder's name is short, for the sockets."""
    import_product()
    monkeypatch.setattr(act, "START_TIMEOUT", 0)
    with closing(Machines(tmp_path_factory.mktemp("p") / "a", "office")) as made:
        for folder in (made.folder / "vm", made.base / "store"):
            folder.mkdir(parents=True, exist_ok=True)
        made.set(backup=made.base / "store")
        made.define("mail", **{**PLAIN, "node": "node1", "disks": ["1M", "1M", "1M"]})
        run(made, "kc-configure")
        for number in range(3):
            with made.node1.device("mail", number).open("r+b") as disk:
                disk.seek(MARK_AT)
                disk.write(f"guest disk {number}".encode().ljust(MARK_SIZE))
            made.node1.flush("mail", number)
        run(made, "kc-backup mail")
        yield made


def run(pair: Machines, line: str) -> str:
    done = pair.commands.run("node1", shlex.split(line))
    assert done.status == 0, f"{line}: {done.text}"
    if line.startswith("kc-backup"):  # the next one needs another name
        ended = int(time.time())
        until(lambda: int(time.time()) > ended)
    return done.stdout


def remove_by_the_page(pair: Machines) -> str:
    section = text("docs/guests.md").partition("\n## Remove one disk\n")[2].partition("\n## ")[0]
    stop, disks, configure, start = re.findall(r"^ {4}(.*?)(?: +#.*)?$", section, re.M)[:4]
    run(pair, stop)
    sizes = [re.sub(r"\d+G", "1M", size) for size in yaml.safe_load(disks)["disks"]]
    pair.define("mail", **{**PLAIN, "node": "node1", "disks": sizes})
    printed = pair.commands.run("node1", [configure]).text
    run(pair, start)
    return printed


def disks(pair: Machines, name: str) -> dict[int, str]:
    return {number: pair.read(name, number) for number in pair.node1.up[name]}


@pytest.mark.hours
def test_guest_without_its_middle_disk_is_listed_backed_up_and_restored(pair: Machines) -> None:
    [earlier] = json.loads(run(pair, "kc-restore --json"))["backups"]
    assert "type on node1 and node2: lvremove /dev/vg0/mail.1" in remove_by_the_page(pair)
    kept = {0: "guest disk 0", 2: "guest disk 2"}
    assert list(pair.qemus) == ["mail"] and disks(pair, "mail") == kept
    assert json.loads(run(pair, "kc-list --json"))["vms"][0]["disks"] == [1, 0, 1]
    assert "1M+absent+1M" in run(pair, "kc-list --long")
    running = json.loads(run(pair, "kc-backup --json mail"))["backup"]
    run(pair, "kc-vm-stop mail")
    stopped = json.loads(run(pair, "kc-backup --json mail"))["backup"]
    for backup in (running, stopped, earlier["backup"]):
        pair.write("mail", "guest with other data")
        done = pair.commands.run("node1", ["kc-restore", "--yes", backup])
        assert done.status == 0 and disks(pair, "mail") == kept, done.text
        assert ("disk 1 is not restored, because it was removed" in done.text) == (backup == earlier["backup"])
    run(pair, f"kc-restore --yes {running} --as mail2")
    run(pair, f"kc-restore --yes {earlier['backup']} --as mail3")
    assert disks(pair, "mail2") == kept and disks(pair, "mail3") == kept | {1: "guest disk 1"}


def test_backup_keeps_the_place_of_an_absent_last_disk(pair: Machines) -> None:
    run(pair, "kc-vm-stop mail")
    pair.define("mail", **{**PLAIN, "node": "node1", "disks": ["1M", "1M", "absent"]})
    run(pair, "kc-configure")
    run(pair, f"kc-restore --yes {json.loads(run(pair, 'kc-backup --json mail'))['backup']} --as mail2")
    assert yaml.safe_load((pair.folder / "vm/mail2.yml").read_text())["disks"][2:] == ["absent"]


def test_archive_from_before_the_removal_is_restored_without_that_disk(pair: Machines) -> None:
    [backup] = (pair.base / "store").glob("mail_*")
    archive = pair.base / "mail.tar"
    for image in backup.glob("*.qcow2"):  # raw images are read from the archive a second time
        subprocess.run(["qemu-img", "convert", image, image.with_suffix(".raw")], check=True)
        image.unlink()
    subprocess.run("sha256sum *.raw *.yml > SHA256SUMS", shell=True, cwd=backup, check=True)
    subprocess.run(["tar", "-cf", archive, "-C", backup.parent, backup.name], check=True)
    remove_by_the_page(pair)
    pair.write("mail", "guest with other data")
    run(pair, f"kc-restore --yes {archive}")
    assert disks(pair, "mail") == {0: "guest disk 0", 2: "guest disk 2"}


def test_guest_is_neither_started_nor_restored_while_the_removal_is_unfinished(pair: Machines) -> None:
    pair.broken["drbdadm adjust mail"] = Completed(1, "", "interrupted")
    run(pair, "kc-vm-stop mail")
    pair.define("mail", **{**PLAIN, "node": "node1", "disks": ["1M", "absent", "1M"]})
    assert pair.commands.run("node1", ["kc-configure"]).status
    pair.broken.clear()
    for node in pair.nodes:
        node.attach("mail")
    for argv in (["kc-vm-start", "mail"], ["kc-restore", "--yes", "mail"], ["kc-status"]):
        done = pair.commands.run("node1", argv)
        assert done.status and re.search("the import or removal of .* is not finished", done.text), done.text
    run(pair, "kc-configure")
    run(pair, "kc-vm-start mail")
    assert list(pair.qemus) == ["mail"]

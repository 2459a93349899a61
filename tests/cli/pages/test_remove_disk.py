"""The recipe of docs/guests.md that removes one disk, on the pair of tests/life: real commands, modelled DRBD."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from kisscluster.configure import act
from kisscluster.hypervisor.hardware import identity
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
        for folder in (made.folder / "vm", made.base / "images", made.base / "store"):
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
    return done.stdout


def delete_second_disk(file: Path) -> None:
    keys = yaml.safe_load(file.read_text())
    del keys["disks"][1], keys["import"][1]
    file.write_text(yaml.safe_dump(keys))


def type_section(pair: Machines, heading: str) -> None:
    section = text("docs/guests.md").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    ours = {"mail-01": "mail-old", "/srv": pair.base, "/etc/kisscluster": pair.node1.etc, "2026-12-21_020000": "*"}
    for theirs, value in ours.items():
        section = section.replace(theirs, str(value))
    for line in re.findall(r"^ {4}(.*)", section, re.M):
        if line.startswith("kc-"):
            run(pair, line)
        elif line.startswith("editor "):
            delete_second_disk(pair.folder / line.split()[1])
        else:
            subprocess.run(["sh", "-c", line], cwd=pair.folder, check=True)


def test_recipe_removes_the_middle_disk_and_keeps_data_identity_and_backups(pair: Machines) -> None:
    macs = pair.vm("mail").mac
    type_section(pair, "Rename")
    type_section(pair, "Remove one disk")
    assert list(pair.qemus) == ["mail"] and "guest disk 1" in pair.marks_on_volumes()
    with (pair.folder / "vm/mail-old.yml").open("a") as file:
        file.write("remove_disks: true\n")
    subprocess.run(["rm", "-r", pair.base / "images"], check=True)
    run(pair, "kc-configure")
    kept = ["guest disk 0", "guest disk 2"]
    assert [pair.read("mail", number) for number in pair.node1.up["mail"]] == sorted(pair.marks_on_volumes()) == kept
    assert pair.vm("mail").mac == macs and identity(pair.vm("mail").identity) == identity("mail")
    [earlier] = json.loads(run(pair, "kc-restore --json"))["backups"]
    assert (earlier["vm"], earlier["note"]) == ("mail", "by hand")
    run(pair, f"kc-restore --yes {earlier['backup']} --as mail2")
    assert pair.read("mail2", 1) == "guest disk 1"

"""Other spellings give the same guest and the same pair."""

from pathlib import Path

import pytest

from kisscluster.backup.new_definition import is_retired
from kisscluster.base.config import VM, load, parse_vm
from tests.cli.node import CONF
from tests.unit.configure.model import Pair

SPELLINGS = [
    ("firmware: UEFI", "firmware: uefi"), ("disk: SCSI\nnic: VMXNET3", "disk: scsi\nnic: vmxnet3"),
    ("clock: UTC\naccel: TCG\ntpm: 'Yes'", "clock: utc\naccel: tcg\ntpm: yes"), ("cpu: Host", "cpu: host"),
    ("backup: 'No'\nstate: Present", "backup: no"), ("vnc: Socket", "vnc: socket"),
    ("vnc: no", "vnc: ''"), ("vnc: 'No'", "vnc: ''"), ("disks: 2M", "disks: [2M]"),
    ("disks: 2M, 1M", "disks: [2M, 1M]"),
    ("mac: 02-15-5D-00-04-0A", "mac: '02:15:5D:00:04:0A'"), ("mac: [02-15-5d-00-04-0a]", "mac: ['02:15:5d:00:04:0a']"),
]


def applied(base: Path, lines: str) -> tuple[str, dict[str, int]]:
    pair = Pair(base)
    pair.define("db", f"{lines}\n")
    pair.apply()
    return pair.node1.conf("db"), {path: pair.node1.file(path).stat().st_size for path in pair.node1.tags}


@pytest.mark.parametrize(("typed", "usual"), SPELLINGS)
def test_definition_gives_the_file_that_the_last_release_can_read(tmp_path: Path, typed: str, usual: str) -> None:
    assert applied(tmp_path / "typed", typed) == applied(tmp_path / "usual", usual)


def test_format_of_an_image_and_the_removal_of_a_guest_take_capitals(tmp_path: Path) -> None:
    pair = Pair(tmp_path)
    pair.define("db", f"import: [{{file: {(image := pair.image('db'))}, format: RAW}}]\n")
    pair.apply()
    assert pair.holds("/dev/vg0/db", image)
    pair.define("db", "state: Absent\n")
    assert pair.apply() == ["db: removed, its disks are kept"] and is_retired(f"{pair.folder}/vm/db.yml")


@pytest.mark.parametrize(("line", "error"), [("vnc: yes", "expected no, socket, or"), ("disk: SATA", "value 'SATA'"),
                                             ("disks: 200", "value 200"), ("mac: 02-15-5D", "value '02-15-5D'")])
def test_invalid_value_has_one_error_that_shows_it_as_typed(tmp_path: Path, line: str, error: str) -> None:
    pair = Pair(tmp_path)
    pair.define("db", f"{line}\n")
    (found,) = pair.refusal().splitlines()
    assert error in found


def test_each_word_of_a_guest_configuration_takes_capitals_but_names_keep_theirs() -> None:
    start = "node = Node1\nmemory = 64\ncpus = 1\nbridge = Br0\nmac = 02-15-5D-00-04-0A\n"
    for key in [key for key, entry in VM.items() if entry.check.startswith("option")]:
        for word in VM[key].check.split("'")[1::2]:
            vm = parse_vm("", "db", f"{start}{key} = {word.upper()}".encode(), ["Node1"], 1)
            assert (getattr(vm, key), vm.node, vm.bridge, vm.mac) == (word, "Node1", ("Br0",), ("02:15:5d:00:04:0a",))


def test_words_of_kisscluster_conf_take_capitals(tmp_path: Path) -> None:
    file = tmp_path / "kisscluster.conf"
    file.write_text(f"failback = Manual\naccept_overcommit = YES\nbackup = No\n{CONF.format(fence='')}")
    config = load(str(file), mine="node1")
    assert (config.failback, config.accept_overcommit, config.backup) == ("manual", "yes", "no")

"""Which hardware a restore or a rollback asks for, and that its printed lines give it."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from kisscluster.backup.boot_hardware import KEYS, check_hardware, differences, of_vm
from kisscluster.backup.store.saved_definition import read_keys
from kisscluster.base.config import Config, load, load_vm
from kisscluster.base.exits import Failure
from tests.cli.node import CONF, put
from tests.unit.hypervisor.machine import VM

TWO = {"bridge": ("br0", "br1")}


@pytest.mark.parametrize(("then", "now", "wanted"), [
    ({"memory": 32, "cpus": 8, "cpu": "x86-64-v2", "vnc": "socket"}, {"tpm": "yes"}, {}),
    ({"tpm": "yes", "clock": "localtime"}, {}, {"tpm": "yes", "clock": "localtime"}),
    ({"nic": "e1000e"}, {"hardware": 11}, {"nic": "e1000e", "hardware": 2}),
    ({}, {"slot": (192,)}, {"slot": ()}),
    ({"slot": (192,)}, TWO | {"slot": (192, 224)}, {}),
    ({"slot": (192, 224)}, {"slot": (192,)}, {}),
    ({"slot": (1,)}, TWO, {"slot": (1, 2)}),
])
def test_only_what_a_system_boots_with_must_be_as_it_was(
        then: dict[str, Any], now: dict[str, Any], wanted: dict[str, Any]) -> None:
    assert differences(VM._replace(**now), of_vm(VM._replace(**then))) == wanted


def test_key_that_an_older_backup_leaves_out_had_its_default() -> None:
    had = read_keys("web1.yml", "web1", "hardware: 2\nmemory: wrong\n").in_effect(KEYS)
    assert differences(VM._replace(disk="ide", firmware="uefi"), had) == {"disk": "scsi", "firmware": "bios"}


def test_backup_cannot_put_its_own_text_into_the_printed_lines() -> None:
    with pytest.raises(Failure, match=r"web1\.yml.*key disk.*expected scsi"):
        read_keys("web1.yml", "web1", "disk: ide; reboot\n").in_effect(KEYS)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    put(tmp_path / "kisscluster.conf", CONF.format(fence=""))
    return load(str(tmp_path / "kisscluster.conf"), mine="node1")


def type_edit(config: Config, had: dict[str, Any]) -> None:
    with pytest.raises(Failure) as refused:
        check_hardware(config, VM._replace(slot=(160,)), had, "backup", "kc-restore web1")
    [edit] = [line for line in str(refused.value).splitlines() if line.startswith("  sed")]
    assert "undo that edit" in str(refused.value)
    subprocess.run(edit, shell=True, check=True)


@pytest.mark.parametrize("text", ["", "slot:\n- 160\ndisk: scsi\n", "disk : scsi  # fast\nslot:\n  # why\n  - 160\n"])
@pytest.mark.parametrize("end", ["", "\n...\n"])
def test_printed_line_edits_a_definition(config: Config, text: str, end: str) -> None:
    file = Path(config.definitions, "vm/web1.yml")
    file.parent.mkdir(parents=True)
    file.write_text(f"{text}disks:\n  - 1G{end}")
    type_edit(config, {"disk": "ide", "slot": [192], "tpm": "yes"})
    assert yaml.safe_load(file.read_text()) == {"disks": ["1G"], "disk": "ide", "slot": [192], "tpm": "yes"}


@pytest.mark.parametrize("slot", [(), (192,)])
def test_printed_line_edits_a_handwritten_configuration(config: Config, slot: tuple[int, ...]) -> None:
    put(Path(config.vm_folder, "web1.conf"), "node = node1\nmemory = 64\ncpus = 1\nbridge = br0\nslot=160\ndisk = scsi")
    type_edit(config, {"disk": "ide", "slot": slot})
    assert (load_vm(config, "web1").disk, load_vm(config, "web1").slot) == ("ide", slot)

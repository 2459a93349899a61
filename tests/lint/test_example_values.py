"""The parsers accept the values that the man pages show, and the sizes that the commands print."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.base import definition_yaml
from kisscluster.base.config import CLUSTER, Config, Vm, load, parse_vm
from kisscluster.base.definition_text import GIB, MIB, amount, size_of, size_text
from kisscluster.configure.decide import conf_text
from kisscluster.configure.decide.definitions import Definition
from kisscluster.monitoring.status.list_table import short
from tests.lint.project import text

PAIR = """cluster = office\nping = 192.0.2.1\n{top}\n[nodes]
[[node1]]\nproduction = 192.0.2.11\nstorage = 10.0.0.1\n{node}
[[node2]]\nproduction = 192.0.2.12\nstorage = 10.0.0.2
"""
GUEST = {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "disks": ["1G"], "pool": "vg0"}
# A plain word after "such as" is prose.
EXAMPLE = re.compile(r'such as ("[^"]*"|\[.*?\]|\S*[\d/][^\s,]*(?<!\.))|Default: (?!none)(\S+)[.;,](?:\s|$)')


def examples(page: str) -> list[tuple[str, str]]:
    """Each key with its examples and its default, as they are printed."""
    items = re.findall(r"^\.It (?:Ic|Cm) (\w+)(.*?)(?=^\.It Ic|^\.El)", text(f"man/{page}"), re.M | re.S)
    return [(key, example or default) for key, body in items for example, default in EXAMPLE.findall(body)]


def pair_with(folder: Path, key: str, value: str) -> Config:
    file, line = folder / "kisscluster.conf", f"{key} = {value}"
    file.write_text(PAIR.format(top=line, node="") if key in CLUSTER else PAIR.format(top="", node=line))
    return load(str(file), mine="node1")


def guest(conf: str) -> Vm:
    return parse_vm("web1.conf", "web1", conf.encode(), ["node1", "node2"], 1)


def generated(lines: str) -> str:
    """vm/NAME.conf for a definition with these lines."""
    values, doubts = definition_yaml.parse(lines)
    assert not doubts and not Definition("web1", GUEST | values).errors()
    return conf_text.text(GUEST | values)


def test_each_value_in_the_page_of_kisscluster_conf_is_accepted(tmp_path: Path) -> None:
    found = examples("kisscluster.conf.5")
    assert {"port", "backup", "backup_at", "backup_keep", "power_on"} <= dict(found).keys()
    for key, value in found:
        pair_with(tmp_path, key, value)


def test_each_value_in_the_page_of_a_guests_definition_is_accepted() -> None:
    found, page = examples("kisscluster-vm.5"), text("man/kisscluster-vm.5")
    assert {"memory", "disks", "vnc", "order"} <= dict(found).keys()
    (whole,) = re.findall(r"^node: .*?(?=^\.Ed)", page, re.M | re.S)
    for lines in [whole, *map(": ".join, found), *re.findall(r"^\.Ql (backup\w*: .*)", page, re.M)]:
        guest(generated(lines))


@pytest.mark.parametrize(("key", "typed", "meant"), [
    ("backup_keep", '"8 weeks, 12 months"', ("8 weeks", "12 months")),
    ("backup_at", "2:00", ("02:00",)),
    ("backup_at", '"9:30,14:00"', ("09:30", "14:00"))])
def test_list_may_be_quoted_and_an_hour_may_have_one_digit(
        tmp_path: Path, key: str, typed: str, meant: tuple[str, ...]) -> None:
    assert getattr(pair_with(tmp_path, key, typed), key) == meant


@pytest.mark.parametrize("printed", [short, size_text, amount])
@pytest.mark.parametrize("size", [512 * MIB, 1536 * MIB, 20 * GIB, 1536 * GIB])
def test_printed_size_can_be_typed_for_a_disk_and_for_memory(printed: Callable[[int], str], size: int) -> None:
    assert size_of(printed(size)) == size
    assert guest(f"node = node1\ncpus = 1\nbridge = br0\nmemory = {printed(size)}").memory * MIB == size


def test_size_that_kc_list_shows_as_left_fits_when_typed() -> None:
    for size in range(16 * MIB, 3000 * GIB, 1433 * MIB):
        assert 0.9 * size < size_of(short(size)) <= size


@pytest.mark.parametrize(("typed", "written"), [
    ("memory: 1.5G", "memory = 1536M"), ("memory: 4 GB", "memory = 4 GB"),
    ("backup_at: '2:00'", "backup_at = 02:00"), ("backup_at: 2:00, 14:00", "backup_at = 02:00, 14:00")])
def test_generated_file_has_only_spellings_that_existing_files_have(typed: str, written: str) -> None:
    assert written in generated(typed).splitlines()

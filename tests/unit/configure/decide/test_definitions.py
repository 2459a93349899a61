"""The errors in a definition, and the files of the folder."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.configure.decide.definitions import Folder
from kisscluster.configure.decide.facts import Request
from tests.unit.configure.model import Pair
from tests.unit.configure.planned import WEB, planned, refusal
from tests.unit.effort import computes_at_most


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"memroy": 1}, "key memroy: no such key; did you mean memory?"),
        ({"disks": []}, "key disks, value []"),
        ({"disks": ["20"]}, "expected a list of sizes"),
        ({"disks": "20"}, "expected a list of sizes"),
        ({"disks": ["1M"] * 101}, "of at most 100 disks"),
        ({"mac": 20230 * 60}, "put it in quotes"),
        ({"backup_at": 22 * 60}, "key backup_at: YAML reads the value as a number: put it in quotes"),
        ({"backup_at": ["22:00"], "backup": False, "backups": 3, "freeze": False}, ""),
        ({"disks": ["1G", "1G"], "backup_skip": 0, "backup_keep": ["8 weeks", "1 year"]}, ""),
        ({"disks": ["1G", "1G"], "backup_skip": [2]}, "key backup_skip, value [2]: it has no disk 2: expected"),
        ({"disks": ["1G", "1G"], "backup_skip": [0, 1]}, "that leaves out every disk"),
        ({"clock": {"utc": 1}}, "put it in quotes"),
        ({"stop_timeout": None}, "key stop_timeout: the value is missing"),
        ({"vnc": False}, ""),
        ({"clock": "local"}, "key clock, value 'local': expected utc or localtime"),
        ({"node": "node3"}, "key node, value 'node3': expected node1 or node2"),
        ({"nvram": "/a", "firmware": "uefi"}, "only with import"),
        ({"nvram": "/a", "import": "/b"}, "only with import"),
        ({"tpm_state": "/a", "import": "/b"}, "only with import, and tpm: yes"),
        ({"extra": "-smbios type=1,serial=Bob's"}, "expected QEMU arguments as typed in a shell"),
        ({"extra": "a\x07b"}, "expected printable characters"),
        ({"extra": "-smbios\n'type=1,serial=a \"b\"'"}, ""),
        ({"import": "image.qcow2"}, "absolute path"),
        ({"iso": "/srv/a\nb.iso"}, "absolute path"),
        ({"import": {"file": "/a", "format": "iso"}}, "expected file and format"),
        ({"import": [None]}, "absolute path"),
        ({"iso": "/srv/Größe 1.iso", "import": ["/srv/a b.img"]}, ""),
        ({"import": ["/a", "/b"]}, "no more entries than `disks` has"),
        ({"state": "gone"}, "expected present or absent"),
        ({"remove_disks": True}, "only with state: absent"),
        ({"pool": "../x"}, "a volume group"),
        ({"pool": "vg1"}, "key pool, value 'vg1': node1: no volume group vg1"),
    ],
)
def test_wrong_value_in_a_guest_definition_gives_exactly_one_error_and_a_valid_value_gives_none(
        change: dict[str, Any], why: str) -> None:
    errors = [line for line in planned({"web1": WEB | change}).errors if "node2:" not in line]
    assert len(errors) == bool(why) and all(line.startswith("vm/web1.yml: key ") and why in line for line in errors)


def test_configure_reports_all_errors_of_a_guest_definition_in_one_run(pair: Pair) -> None:
    pair.define("a", disks="20X", clock="local", bridge=["br0", "br7"])
    assert [line.split(": ")[1] for line in pair.refusal().splitlines()] == [
        "key disks, value '20X'",
        "key clock, value 'local'",
        "key bridge, value 'br7'",
        "key bridge, value 'br7'",
    ]


def test_empty_guest_definition_gives_one_error_with_all_missing_keys() -> None:
    assert refusal({"web1": {}}) == "vm/web1.yml: keys node, memory, cpus, bridge, disks: missing"


@pytest.mark.parametrize(
    ("name", "why"),
    [
        ("proxy", "proxy is reserved by DRBD"),
        ("snapshots", "snapshots is reserved by LVM"),
        ("a b", "1 to 48 letters"),
        ("a_tdata", "a_tdata is reserved by LVM"),
        ("home", "1 to 48 letters"),
    ],
)
def test_reserved_and_invalid_guest_names_are_refused(name: str, why: str) -> None:
    assert refusal({name: WEB}).startswith(f"vm/{name}.yml: expected another name: {why}")
    assert "reserved" not in refusal({name: {"state": "absent"}}), "what is left of such a guest can be removed"


def test_more_than_500_guests_are_refused_quickly_and_absent_ones_do_not_count() -> None:
    def errors(guests: int, absent: int) -> list[str]:
        files = {f"vm/a{number}.yml": "state: absent" for number in range(absent)}
        return [error.line for error in Folder(Request(files | {f"vm/b{n}.yml": "" for n in range(guests)})).errors]

    assert errors(500, 3) == [] and errors(501, 0) == ["vm: 501 definitions: expected at most 500 guests"]
    with computes_at_most(5):
        assert errors(100_000, 0)


def test_wrong_value_inherited_from_the_defaults_file_is_reported_once_for_that_file(pair: Pair) -> None:
    (pair.folder / "defaults.yml").write_text("node: node1\nmemory: 64\ncpus: 0\nbridge: br0\ndisks: [1M]\n")
    for name in "ab":
        pair.define(name)
    pair.define("c", cpus=1)
    done = pair.run()
    assert done.errors == ["defaults.yml: key cpus, value '0': expected a number from 1 to 1024"]
    assert done.refused == ["vm/a.yml", "vm/b.yml"] and pair.node1.conf("c")


@pytest.mark.parametrize("file", ["defaults.yml", "numbers.yml"])
def test_syntax_error_in_a_file_shared_by_all_guests_stops_the_whole_run(pair: Pair, file: str) -> None:
    pair.define("a")
    (pair.folder / file).write_text("node:node1\n")
    assert pair.refusal() == f"{file}: expected lines `key: value`" and not pair.run().done


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_guest_definition_is_read_in_utf_8_and_utf_16(pair: Pair, encoding: str) -> None:
    (pair.folder / "vm/a.yml").write_bytes("# größer \ufffd\r\ncpus: 4\r\n".encode(encoding))
    assert pair.apply() == ["a: created"] and "cpus = 4\n" in pair.node2.conf("a")


def test_guest_definition_in_windows_1252_is_refused_with_the_line_number(pair: Pair) -> None:
    (pair.folder / "vm/a.yml").write_bytes("cpus: 4\n# größer\n".encode("cp1252"))
    assert pair.refusal().startswith("vm/a.yml: line 2: expected UTF-8")


@pytest.mark.parametrize("name", ["web2.yaml", "web2.YAML", "web2.Yml", "web2.yml.txt"])
def test_definition_file_whose_name_does_not_end_with_yml_is_refused(pair: Pair, name: str) -> None:
    (pair.folder / f"vm/{name}").touch()
    assert pair.refusal() == f"vm/{name}: expected a name that ends with .yml"


def test_yaml_file_outside_the_vm_folder_is_ignored_with_a_warning(pair: Pair) -> None:
    for name in ("defaults.yaml", "mail.yml", "README.md", "vm/.a.yml", "vm/a.yml~"):
        (pair.folder / name).touch()
    why = "is ignored: a guest belongs in vm/NAME.yml, and common settings in defaults.yml"
    assert pair.run()[2:4] == ([], [f"defaults.yaml {why}", f"mail.yml {why}"])


def test_configure_with_guest_names_checks_and_applies_only_those_guests(pair: Pair) -> None:
    for name, text in (("a", ""), ("b", ""), ("c", "[")):
        pair.define(name, text)
    assert pair.apply("a") == ["a: created"] and pair.refusal("d") == "vm/d.yml: not found"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("cpus: 010\n", "key cpus, value 010 in line 1: YAML reads it as 8"),
        (
            "vnc: 127.0.0.1:5901\n",
            "key vnc, value '127.0.0.1:5901': its port is 11801: expected 127.0.0.1:1 for port 5901",
        ),
    ],
)
def test_octal_number_or_port_as_vnc_display_is_refused_if_new_and_gives_a_warning_if_already_set(
        pair: Pair, text: str, why: str) -> None:
    pair.define("a", text)
    assert pair.refusal().startswith(f"vm/a.yml: {why}")
    pair.define("a")
    pair.apply()
    for node in pair.nodes:  # as an earlier release has accepted it
        conf = node.conf("a").replace("cpus = 1", "cpus = 8" if "cpus" in text else "cpus = 1")
        (node.etc / "vm/a.conf").write_text(
            conf.replace("hardw", "vnc = 127.0.0.1:5901\nhardw" if "vnc" in text else "hardw")
        )
    pair.define("a", text)
    done = pair.run()
    assert not done.errors and done.notes[0].startswith(f"vm/a.yml: {why}")


def test_lists_are_accepted_as_their_error_messages_spell_them() -> None:
    assert not refusal({"db": {**WEB, "disks": ["1G"] * 3, "backup_keep": "8 weeks, 12 months", "backup_skip": "1, 2"}})

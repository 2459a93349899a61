"""The cache of parsed configuration files."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cli.node import FakeNode

pytestmark = pytest.mark.long


def fill_cache(node: FakeNode) -> Path:
    node.settle()
    return node.run / "understood"


def start_memory(node: FakeNode) -> str:
    """The memory that web1 would start with."""
    commands = node.call("kc-vm-start", "-n", "--direct", "web1").stdout
    return commands.partition(" -smp 1 -m ")[2].split()[0]


def test_parsed_configuration_is_read_from_the_cache(node: FakeNode) -> None:
    known = fill_cache(node)
    assert known.stat().st_mode & 0o777 == 0o600, "it may hold a password"
    assert start_memory(node) == "64"
    known.write_text(known.read_text().replace('"memory": 64', '"memory": 96'))
    assert start_memory(node) == "96", "the file was parsed again"


def test_edited_guest_configuration_takes_effect_at_once_despite_the_cache(node: FakeNode) -> None:
    fill_cache(node)
    file = node.etc / "vm/web1.conf"
    before = file.stat()
    file.write_text(file.read_text().replace("64", "65"))
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert start_memory(node) == "65"
    fill_cache(node)
    assert start_memory(node) == "65"


@pytest.mark.parametrize("spoil", [
    lambda text: "", lambda text: text[:200], lambda text: "[" * 100_000, lambda text: "5", lambda text: "\xff\0",
    lambda text: text.replace('"texts": {', '"texts": [0, {').replace("}}}", "}}]}"), lambda text: "{}",
], ids=["empty", "half", "deep", "number", "binary", "list", "nothing"])
def test_corrupt_configuration_cache_is_ignored(node: FakeNode, spoil: Callable[[str], str]) -> None:
    known = fill_cache(node)
    known.write_text(spoil(known.read_text()), encoding="latin-1")
    assert start_memory(node) == "64"


def test_kisscluster_conf_copied_into_the_vm_folder_is_reported_and_other_guests_still_start(node: FakeNode) -> None:
    fill_cache(node)
    pair, vm = node.etc / "kisscluster.conf", node.etc / "vm/web1.conf"
    (node.etc / "vm/web9.conf").write_text(pair.read_text())
    output = node.call("kc-status").stdout
    assert output.count("web9.conf: section ") == 1 and " more: kc-doctor)" in output, "one line for one cause"
    done = node.call("kc-failover")
    assert (done.returncode, "start:web1" in done.stdout + done.stderr) == (78, True), "the other guests still start"
    pair.write_text(vm.read_text())
    assert "kisscluster.conf: section top, key node, value not shown: expected no such" in node.call("kc-status").stdout


def test_unreadable_guest_configuration_does_not_prevent_caching_the_others(node: FakeNode) -> None:
    (node.etc / "vm/old.conf").symlink_to("/nowhere")
    (node.etc / "vm/older.conf").mkdir()
    assert "memory" in fill_cache(node).read_text()


def test_configuration_cache_of_another_release_is_rebuilt(node: FakeNode) -> None:
    known = fill_cache(node)
    text = known.read_text()
    other = text.replace('{"by": "', '{"by": "0').replace('"memory": 64', '"memory": 96')
    known.write_text(other)
    assert start_memory(node) == "64"
    (node.run / "kept").write_text("abcd1234 0\n")  # as that release left it
    fill_cache(node)
    assert known.read_text() == text


def test_first_kc_failover_after_a_boot_fills_the_cache_although_guests_must_start(node: FakeNode) -> None:
    known = fill_cache(node)
    text = known.read_text()
    known.unlink()
    node.call("kc-failover", "-n")
    assert not known.exists()
    assert "start:web1" in node.call("kc-failover").stdout
    assert known.read_text() == text


def test_kc_failover_does_not_rewrite_an_existing_cache(node: FakeNode) -> None:
    known = fill_cache(node)
    before = known.stat().st_ino
    node.call("kc-failover")
    assert known.stat().st_ino == before

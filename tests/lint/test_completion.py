"""Tab completion knows every command, its options and the VMs."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from tests.lint.project import COMMANDS, ROOT, help_of, text

each_command = pytest.mark.parametrize("command", COMMANDS)


def complete(tmp_path: Path, *words: str) -> list[str]:
    """What tab offers for the last word."""
    (tmp_path / "vm").mkdir(exist_ok=True)
    for name in ("web1", "web2", "db"):
        (tmp_path / "vm" / f"{name}.conf").touch()
    line = f"source {ROOT}/completions/kc; KC_VM_DIR={tmp_path}/vm; COMP_WORDS=({' '.join(map(repr, words))}); "
    line += f"COMP_CWORD={len(words) - 1}; _kc {words[0]} {words[-1]!r} {words[-2]!r}; "
    line += 'printf "%s\\n" "${COMPREPLY[@]}"'
    done = subprocess.run(["bash", "-c", line], capture_output=True, text=True, timeout=300, check=True)
    assert done.stderr == ""
    return done.stdout.split()


@each_command
def test_each_command_has_tab_completion(command: str) -> None:
    assert re.search(rf"^complete .*\b{command}\b", text("completions/kc").replace("\\\n", " "), re.M)


@each_command
def test_tab_completion_offers_exactly_the_options_that_help_lists(command: str, tmp_path: Path) -> None:
    usage = help_of(command)
    assert set(complete(tmp_path, command, "--")) == set(re.findall(r"(?<![\w-])--[a-z][a-z-]*", usage))


@each_command
def test_completion_offers_guests_if_the_command_takes_one(command: str, tmp_path: Path) -> None:
    wants = bool(re.search(r"\bVM\b", help_of(command).split("\n\n")[0])) or command == "kc-restore"
    assert ("web1" in complete(tmp_path, command, "w")) == wants


def test_tab_completion_offers_on_and_off_for_standby_and_maintenance(tmp_path: Path) -> None:
    assert complete(tmp_path, "kc-standby", "o") == ["on", "off"]
    assert complete(tmp_path, "kc-maintenance", "") == ["on", "off", "status"]


def test_tab_completion_offers_the_volumes_after_disk(tmp_path: Path) -> None:
    assert {"0", "firmware", "tpm"} <= {*complete(tmp_path, "kc-restore", "web1", "--disk", "")}


def test_tab_completion_offers_no_further_guest_once_one_is_given(tmp_path: Path) -> None:
    assert complete(tmp_path, "kc-promote", "web1", "w") == []


@pytest.mark.parametrize("command", ["kc-list", "kc-vm-start", "kc-vm-stop"])
def test_tab_completion_offers_further_guests_if_the_command_takes_several(command: str, tmp_path: Path) -> None:
    assert complete(tmp_path, command, "db", "w") == ["web1", "web2"]


def test_tab_completion_offers_the_nodes_as_values(tmp_path: Path) -> None:
    assert complete(tmp_path, "kc-migrate", "web1", "--to", "") == []
    (tmp_path / "kisscluster.conf").write_text('[nodes]\n  [[left-1]]  # a\n# [[old]]\n\t[[ "right" ]]\r\nx = [[y]]\n')
    assert complete(tmp_path, "kc-migrate", "web1", "--to", "") == ["left-1", "right"]
    assert complete(tmp_path, "kc-resolve", "--keep", "r") == ["right"]


def test_tab_completion_offers_guests_and_files_to_restore_but_only_a_store_with_all(tmp_path: Path) -> None:
    assert complete(tmp_path, "kc-restore", "web") == ["web1", "web2"]
    assert complete(tmp_path, "kc-restore", f"{tmp_path}/v") == [f"{tmp_path}/vm"]
    assert complete(tmp_path, "kc-restore", "--all", "web") == []


def test_tab_completion_does_not_take_the_value_of_timeout_for_a_guest_name(tmp_path: Path) -> None:
    assert complete(tmp_path, "kc-promote", "--timeout", "") == []
    assert "web1" in complete(tmp_path, "kc-promote", "--timeout", "5", "w")

"""kc-vm-start adds Microsoft's keys of 2023 to new UEFI variables."""

import os
from pathlib import Path

import pytest

from kisscluster.hypervisor import firmware
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.node import FakeNode, put

SIZE = 540672
OLD_KEY = b"Microsoft Windows Production PCA 2011"
NEW_KEYS = b"Windows UEFI CA 2023, Microsoft UEFI CA 2023, Microsoft Corporation KEK 2K CA 2023"
CERTIFICATES = ("WindowsUEFICA2023.pem", "MicrosoftUEFICA2023.pem", "MicrosoftCorporationKEK2KCA2023.pem")
WARNING = "Secure Boot lacks some of Microsoft's keys of 2023"


def uefi_variables(*keys: bytes) -> bytes:
    """As in real variables, the keys lie beyond the first block."""
    return ((bytes(40) + b"_FVH").ljust(5000, b"\xff") + b"".join(keys)).ljust(SIZE, b"\xff")


@pytest.fixture
def variables(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> Path:
    """web1's empty volume, on a node with Debian's ovmf."""
    (node.base / "OVMF_VARS_4M.ms.fd").write_bytes(uefi_variables(OLD_KEY))
    monkeypatch.setattr(firmware, "FIRMWARE", f"{node.base}/OVMF_")
    volume = node.volumes("web1", {0: 4096, 100: 1 << 20}, 20)[100]
    volume.write_bytes(bytes(1 << 20))
    return volume


def install_tool(node: FakeNode, script: str = 'cat "$NEW" > "$output"') -> None:
    """An imitation of python3-virt-firmware. tests/container/test_secure_boot.py has the real one."""
    for name in CERTIFICATES:
        put(node.base / "root/usr/lib/python3/dist-packages/virt/firmware/certs" / name, "")
    (node.base / "new.fd").write_bytes(uefi_variables(OLD_KEY, NEW_KEYS))
    tool = node.base / "bin/virt-fw-vars"
    tool.write_text(f"#!/bin/sh\nNEW={node.base}/new.fd\nfor output; do :; done\n{script}\n")
    tool.chmod(0o755)


def start_secure(node: FakeNode) -> str:
    done = direct_start(node, "firmware = secureboot\n")
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_new_uefi_variables_get_microsofts_keys_of_2023(node: FakeNode, variables: Path) -> None:
    install_tool(node)
    assert start_secure(node) == ""
    assert variables.read_bytes()[:SIZE] == uefi_variables(OLD_KEY, NEW_KEYS)
    assert "[keys]" not in node.call("kc-status").stdout


def test_missing_secure_boot_keys_of_2023_are_a_warning_while_the_guest_runs(node: FakeNode, variables: Path) -> None:
    assert f"warning: web1: {WARNING}" in start_secure(node)
    assert variables.read_bytes()[:SIZE] == uefi_variables(OLD_KEY)
    status = node.call("kc-status").stdout
    assert f"web1: {WARNING}" in status and "python3-virt-firmware" in status
    node.call("kc-vm-stop", "--ended", "web1")
    assert WARNING not in node.call("kc-status").stdout
    node.facts({"peer/local/oldkeys/web2": ""})
    assert f"web2: {WARNING}" in node.call("kc-status").stdout


@pytest.mark.parametrize("has_tool", [False, True])
@pytest.mark.parametrize(("keys", "warns"), [((OLD_KEY,), True), ((OLD_KEY, NEW_KEYS), False), ((b"our own",), False)])
def test_existing_uefi_variables_are_left_unchanged_with_a_warning_if_they_have_only_microsofts_old_key(
        node: FakeNode, variables: Path, has_tool: bool, keys: tuple[bytes, ...], warns: bool) -> None:
    if has_tool:
        install_tool(node)
    variables.write_bytes(uefi_variables(*keys))
    assert (WARNING in start_secure(node)) == warns
    assert variables.read_bytes() == uefi_variables(*keys)


@pytest.mark.parametrize("script", ["echo broken >&2; exit 1", 'head -c 9000 "$NEW" > "$output"'])
def test_failing_virt_fw_vars_leaves_the_uefi_volume_empty(node: FakeNode, variables: Path, script: str) -> None:
    install_tool(node, script)
    done = direct_start(node, "firmware = secureboot\n")
    assert done.returncode == 69 and "web1: virt-fw-vars could not add Microsoft's keys of 2023: " in done.stderr
    assert not variables.read_bytes().strip(b"\0")


@pytest.mark.parametrize("syncs", [1, 2])
def test_interrupted_write_of_uefi_variables_is_redone_even_without_the_keys_of_2023(
        node: FakeNode, variables: Path, monkeypatch: pytest.MonkeyPatch, syncs: int) -> None:
    install_tool(node)
    left = [syncs]

    def die(fd: int) -> None:
        left[0] -= os.path.samestat(os.fstat(fd), variables.stat())
        if not left[0]:
            os._exit(137)

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", die)
        assert direct_start(node, "firmware = secureboot\n").returncode == 137
    next((node.base / "root").rglob(CERTIFICATES[0])).unlink()
    start_secure(node)
    assert variables.read_bytes()[:SIZE] == uefi_variables(OLD_KEY)

"""What kc-vm-start --direct gives a guest: processor flags, Secure Boot keys, the MTU and open files."""

from __future__ import annotations

import os
import pwd
import resource
import subprocess
from pathlib import Path

import pytest

from kisscluster.base.config import HARDWARE
from kisscluster.hypervisor import firmware
from tests.cli.node import FakeNode, put

PLAIN = "node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n"
NEWEST = f"hardware = {HARDWARE}\n"
OLD_FLAGS = ("host,hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-vpindex,hv-runtime,hv-synic,hv-stimer,hv-reset,hv-time,"
             "hv-ipi,hv-tlbflush")
AMD, INTEL = {"kvm_amd": "1"}, {"kvm_intel": "Y"}
SIZE = 540672
OLD_KEY, NEW_KEY = b"Microsoft Windows Production PCA 2011", b"Windows UEFI CA 2023"
CERTIFICATES = ("WindowsUEFICA2023.pem", "MicrosoftUEFICA2023.pem", "MicrosoftCorporationKEK2KCA2023.pem")
WARNING = "Secure Boot lacks Microsoft's keys of 2023"


def store(*keys: bytes) -> bytes:
    """As in real variables, the keys lie beyond the first block."""
    return ((bytes(40) + b"_FVH").ljust(5000, b"\xff") + b"".join(keys)).ljust(SIZE, b"\xff")


def start(node: FakeNode, keys: str = "") -> subprocess.CompletedProcess[str]:
    (node.etc / "vm/web1.conf").write_text(PLAIN + keys)
    disk = node.base / "by-res/web1/0"
    if not disk.exists():
        disk.unlink()
        disk.touch()
    return node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=pwd.getpwuid(os.geteuid()).pw_name)


def processor(node: FakeNode, modules: dict[str, str], keys: str) -> str:
    """`modules`: KVM's module, with its parameter `nested`."""
    for module, nested in modules.items():
        put(node.base / f"root/sys/module/{module}/parameters/nested", nested)
    done = start(node, keys)
    assert done.returncode == 0, done.stderr
    return node.called()[-1].partition(" -cpu ")[2].partition(" -smp ")[0]


@pytest.mark.parametrize("cpu", ["host", "x86-64-v3"])
@pytest.mark.parametrize("clock", ["utc", "localtime"])
def test_windows_gets_its_flags_with_either_clock(node: FakeNode, clock: str, cpu: str) -> None:
    flags = set(processor(node, AMD, f"{NEWEST}clock = {clock}\ncpu = {cpu}\n").split(","))
    assert {"hv-relaxed", "hv-time", "hv-stimer", "hv-stimer-direct", "hv-frequencies"} <= flags
    assert "hv-tlbflush" not in flags
    assert "hv-vendor-id=Linux KVM Hv" in flags, "Linux must not take the machine for Hyper-V"


@pytest.mark.parametrize(("modules", "cpu", "wanted"), [
    (AMD, "host", {"arch-capabilities=off"}), (INTEL, "host", {"hv-evmcs"}), ({"kvm_intel": "N"}, "host", set()),
    (INTEL, "x86-64-v3", set()), ({}, "host", set())], ids=str)
def test_vendor_flags_follow_the_node(node: FakeNode, modules: dict[str, str], cpu: str, wanted: set[str]) -> None:
    flags = set(processor(node, modules, f"{NEWEST}cpu = {cpu}\n").split(","))
    assert flags & {"arch-capabilities=off", "hv-evmcs"} == wanted


@pytest.mark.parametrize("modules", [AMD, INTEL], ids=str)
def test_older_hardware_and_emulation_get_no_new_flags(node: FakeNode, modules: dict[str, str]) -> None:
    assert processor(node, modules, "hardware = 7\nclock = localtime\n") == OLD_FLAGS
    assert processor(node, modules, "hardware = 7\n") == "host"
    assert processor(node, modules, "hardware = 1\nclock = localtime\n") == "host"
    assert processor(node, modules, f"{NEWEST}accel = tcg\n") == "max"


def test_qemu_may_open_as_many_files_as_the_hard_limit_allows(node: FakeNode) -> None:
    (node.base / "bin/setpriv").write_text("#!/bin/sh\nulimit -n\n")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (512, limits[1]))
    try:
        assert start(node).stderr == f"{limits[1]}\n"
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for a network of its own")
@pytest.mark.parametrize("mtu", [1400, 9000])
def test_a_tap_gets_the_mtu_of_its_bridge(node: FakeNode, mtu: int) -> None:
    """The bridge has no MTU of its own, so it follows its smallest port."""
    put(node.base / "root/sys/class/net/br0/mtu", str(mtu))
    node.answer("ip", "-batch", f"cat > {node.base}/batch")
    assert start(node).returncode == 0
    lan = f"link add br0 type bridge\ntuntap add dev lan mode tap\nlink set lan mtu {mtu} master br0\n"
    script = lan + (node.base / "batch").read_text() + "link show br0\nlink show web1.0\n"
    done = subprocess.run(["unshare", "--net", "ip", "-batch", "-"], input=script, capture_output=True, text=True)
    assert done.stdout.count(f" mtu {mtu} ") == 2, done


def test_a_tap_gets_the_mtu_of_a_recreated_bridge(node: FakeNode) -> None:
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    put(interfaces / "br0/mtu", "9000")
    node.facts({"local/running/web1": ""})
    with node.qemu():
        node.settle()
    assert "ip link set dev web1.0 mtu 9000 master br0 up" in node.called()


@pytest.fixture
def variables(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> Path:
    """web1's empty volume, on a node with Debian's ovmf."""
    (node.base / "OVMF_VARS_4M.ms.fd").write_bytes(store(OLD_KEY))
    monkeypatch.setattr(firmware, "FIRMWARE", f"{node.base}/OVMF_")
    volume = node.volumes("web1", {0: 4096, 100: 1 << 20}, 20)[100]
    volume.write_bytes(bytes(1 << 20))
    return volume


def install_tool(node: FakeNode, script: str = 'cat "$NEW" > "$output"') -> None:
    """An imitation of python3-virt-firmware. tests/container/test_secure_boot.py has the real one."""
    for name in CERTIFICATES:
        put(node.base / "root/usr/lib/python3/dist-packages/virt/firmware/certs" / name, "")
    (node.base / "new.fd").write_bytes(store(OLD_KEY, NEW_KEY))
    tool = node.base / "bin/virt-fw-vars"
    tool.write_text(f"#!/bin/sh\nNEW={node.base}/new.fd\nfor output; do :; done\n{script}\n")
    tool.chmod(0o755)


def start_secure(node: FakeNode) -> str:
    done = start(node, "firmware = secureboot\n")
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_new_variables_get_the_keys_of_2023(node: FakeNode, variables: Path) -> None:
    install_tool(node)
    assert start_secure(node) == ""
    assert variables.read_bytes()[:SIZE] == store(OLD_KEY, NEW_KEY)
    assert "[keys]" not in node.call("kc-status").stdout


def test_a_node_without_the_keys_warns_until_the_guest_ends(node: FakeNode, variables: Path) -> None:
    assert f"warning: web1: {WARNING}" in start_secure(node)
    assert variables.read_bytes()[:SIZE] == store(OLD_KEY)
    status = node.call("kc-status").stdout
    assert f"web1: {WARNING}" in status and "python3-virt-firmware" in status
    node.call("kc-vm-stop", "--ended", "web1")
    assert WARNING not in node.call("kc-status").stdout
    node.facts({"peer/local/oldkeys/web2": ""})
    assert f"web2: {WARNING}" in node.call("kc-status").stdout


@pytest.mark.parametrize("has_tool", [False, True])
@pytest.mark.parametrize(("keys", "warns"), [((OLD_KEY,), True), ((OLD_KEY, NEW_KEY), False), ((b"our own",), False)])
def test_existing_variables_never_change(node: FakeNode, variables: Path, has_tool: bool, keys: tuple[bytes, ...],
                                         warns: bool) -> None:
    if has_tool:
        install_tool(node)
    variables.write_bytes(store(*keys))
    assert (WARNING in start_secure(node)) == warns
    assert variables.read_bytes() == store(*keys)


@pytest.mark.parametrize("script", ["echo broken >&2; exit 1", 'head -c 9000 "$NEW" > "$output"'])
def test_a_failing_tool_leaves_the_volume_empty(node: FakeNode, variables: Path, script: str) -> None:
    install_tool(node, script)
    done = start(node, "firmware = secureboot\n")
    assert done.returncode == 69 and "web1: virt-fw-vars could not add Microsoft's keys of 2023: " in done.stderr
    assert not variables.read_bytes().strip(b"\0")


@pytest.mark.parametrize("syncs", [1, 2])
def test_a_node_without_the_keys_finishes_an_interrupted_first_start(
        node: FakeNode, variables: Path, monkeypatch: pytest.MonkeyPatch, syncs: int) -> None:
    install_tool(node)
    left = [syncs]

    def die(fd: int) -> None:
        left[0] -= os.path.samestat(os.fstat(fd), variables.stat())
        if not left[0]:
            os._exit(137)

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", die)
        assert start(node, "firmware = secureboot\n").returncode == 137
    next((node.base / "root").rglob(CERTIFICATES[0])).unlink()
    start_secure(node)
    assert variables.read_bytes()[:SIZE] == store(OLD_KEY)

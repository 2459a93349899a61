"""A guest with a CPU level gets further processor features, and keeps them on either node while it runs."""

import os
import pwd
from unittest import mock

import pytest

from kisscluster.base.config import load, load_vm
from kisscluster.base.cpu_model import CpuFeatures
from kisscluster.base.state import State
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import kvm_cpu
from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy

MINE, THEIRS, UNKNOWN = CpuFeatures(25, 1, 1, 0b1110), CpuFeatures(23, 49, 0, 0b0111), 1 << 60
SAFE = "node = node1\nmemory = 64\ncpus = 2\nbridge = br0\nhardware = 4\ncpu = x86-64-v3\n"


@pytest.fixture(autouse=True)
def local_kvm(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kvm_cpu, "supported_features", lambda: MINE)


def start(node: FakeNode, definition: str = SAFE) -> str:
    """Start web1. Return its added processor options, or the error message."""
    (node.etc / "vm/web1.conf").write_text(definition)
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.called()
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=pwd.getpwuid(os.geteuid()).pw_name)
    if done.returncode:
        return done.stderr
    return node.called()[-1].split("-cpu ")[1].split()[0].partition("xsaveopt=on,")[2]


def published_features(node: FakeNode) -> str | None:
    file = node.run / "local/shown/web1"
    return file.read_text().strip() if file.exists() else None


def test_booting_guest_gets_the_processor_features_that_both_nodes_have(node: FakeNode) -> None:
    """This also holds after a power cut, before the peer has reported its features."""
    assert start(node) == "family=25,model=1,stepping=1,stibp=on,ssbd=on,md-clear=on"
    assert published_features(node) == str(MINE)
    node.facts({"peer/local/kvm": str(THEIRS)})
    assert start(node) == "family=25,model=1,stepping=1,stibp=on,ssbd=on"
    for _ in "12":
        node.tick()
    assert (node.run / "local/kvm").read_text() == f"{MINE}\n"
    node.facts({"peer/local/kvm": None, "kvm": None})
    assert start(node) == "family=25,model=1,stepping=1,stibp=on,ssbd=on"
    node.call("kc-vm-stop", "--ended", "web1")
    assert published_features(node) is None


@pytest.mark.parametrize("line", ["hardware = 3", "hardware = 4\naccel = tcg"])
def test_guest_with_emulation_or_an_older_kisscluster_hardware_version_gets_no_extra_processor_features(
        node: FakeNode, line: str) -> None:
    assert start(node, SAFE.replace("hardware = 4", line)) == "" and published_features(node) is None


def test_migrated_guest_keeps_its_processor_features_and_is_refused_if_the_receiver_lacks_one(node: FakeNode) -> None:
    seen = MINE.common(THEIRS)._replace(family=23)
    node.facts({"local/incoming/web1": "16010", "peer/local/kvm": str(THEIRS), "peer/local/shown/web1": str(seen)})
    assert start(node) == "family=23,model=1,stepping=1,stibp=on,ssbd=on" and published_features(node) == str(seen)
    for other, why in ((str(THEIRS), "node1's processor lacks spec-ctrl, which the guest uses"),
                       (str(seen._replace(protections=UNKNOWN)), "lacks features from a later release"),
                       (None, "node2 does not report the guest's processor features"),
                       ("-cpu", "node2 does not report")):
        node.facts({"peer/local/shown/web1": other})
        assert why in start(node) and not node.called()


def test_guest_is_reported_as_unable_to_migrate_if_the_peer_lacks_a_cpu_feature(node: FakeNode) -> None:
    """The peer was replaced, or has lost its microcode update."""
    start(node)
    node.facts({"local/running/web1": "", "kvm": str(THEIRS)})
    node.call("kc-rehearse", "web1")
    unmovable = node.run / "local/unmovable/web1"
    assert unmovable.read_text() == "node2's processor lacks md-clear, which it uses until it is restarted\n"
    node.facts({"kvm": str(MINE)})
    node.call("kc-rehearse", "web1")
    assert not unmovable.exists()


def test_guest_with_the_host_processor_cannot_migrate_between_different_processors(node: FakeNode) -> None:
    """The peer's processor is remembered while the peer reboots."""
    cpuinfo = node.base / "root/proc/cpuinfo"
    cpuinfo.parent.mkdir(parents=True)
    cpuinfo.write_text("vendor_id : GenuineIntel\nmodel name : New\nflags : fpu vme\n\n")
    node.facts({"peer/local/processor": "Old, x86-64-v3, GenuineIntel 12345678"})
    for _ in "12":
        node.tick()
    node.facts({"peer/local/processor": None})

    def why(line: str = "") -> str:
        file = node.etc / "vm/web1.conf"
        file.write_text(f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n{line}\n")
        with mock.patch.dict(os.environ, node.environment()):
            here = LocalNode(State(str(node.run)), State(str(node.lib)), load(str(node.etc / "kisscluster.conf")))
            return cpu_mismatch(here, load_vm(here.config, "web1"))

    assert why() == "the nodes' processors differ (New, plain; Old, x86-64-v3)"
    assert not why("accel = tcg") and not why("cpu = x86-64-v2") and not why("extra = -cpu EPYC-v2")
    node.facts({"processor": "New, plain, GenuineIntel 00000000"})
    assert not why()
    node.facts({"local/processor": "New, x86-64-v4, GenuineIntel 1", "processor": "Old, x86-64-v2, GenuineIntel 2"})
    assert why("hardware = 3").endswith("x86-64-v2): cpu = x86-64-v2 suits both"), "the peer may be older"
    node.facts({"kvm": "6.85.7.1"})
    assert why("hardware = 3").endswith(": cpu = x86-64-v2 and hardware = 5 suit both")
    assert why("hardware = 1").endswith(": cpu = x86-64-v2 suits both"), "its devices would move"
    node.facts({"processor": "New, x86-64-v4, GenuineIntel 2"})
    assert why().endswith("in their flags, probably after a kernel or microcode update: cpu = x86-64-v4 suits both")


@pytest.mark.parametrize(("there", "line", "is_refused"), [
    ("7.2.22", "", True), ("10.1.0", "", True), ("10.0.2", "", False), ("7.2.22", "cpu = x86-64-v3", False)])
def test_guest_with_the_host_processor_cannot_migrate_between_releases_of_qemu(
        node: FakeNode, there: str, line: str, is_refused: bool) -> None:
    make_healthy(node)
    (node.etc / "vm/web1.conf").write_text(f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n{line}\n")
    processor = "AMD EPYC, x86-64-v3, AuthenticAMD 12345678"
    node.facts({"local/processor": processor, "processor": processor, "local/qemu": "10.0.13", "qemu": there})
    done = node.call("kc-migrate", "--no-wait", "web1")
    assert (done.returncode, "cpu = x86-64-v3 suits both" in done.stderr) == (is_refused, is_refused), done.stderr
    assert (node.run / "local/outgoing/web1").exists() != is_refused

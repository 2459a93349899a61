"""kc-vm-start --direct prepares the node, and becomes the guest's QEMU."""

import os
import pwd
import resource
import subprocess

import pytest

from kisscluster.base.state import State
from tests.cli.drbd_states import BOTH_PRIMARY, PRIMARY
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.migration import RUNS_HERE
from tests.cli.node import FakeNode, put
from tests.cli.situations import prepare_start

USER = pwd.getpwuid(os.geteuid()).pw_name
FULL = "No space left on device"


def test_vm_start_direct_creates_the_tap_device_and_executes_qemu(node: FakeNode) -> None:
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.answer("ip", "-batch", f"cat > {node.base}/batch")
    me = pwd.getpwuid(os.geteuid()).pw_name  # only root could use another user
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me)
    assert done.returncode == 0, done
    calls = node.called()
    assert [line.split()[0] for line in calls] == ["ip", "setpriv"]
    assert (node.base / "batch").read_text().splitlines() == [
        f"tuntap add dev web1.0 mode tap user {me}", "link set dev web1.0 master br0 up"]
    assert (node.run / "vm/web1").stat().st_mode & 0o777 == 0o750
    for text in ("qemu-system-x86_64", "-machine pc-q35-7.2,accel=kvm", "cache.direct=on", "virtio-scsi-pci",
                 "-sandbox on",
                 f"{node.base}/by-res/web1/0", f"path={node.run}/vm/web1/qmp", f"path={node.run}/vm/web1/monitor",
                 f"path={node.run}/vm/web1/serial", f"--reuid={me}", "ifname=web1.0"):
        assert text in calls[-1]
    assert (node.run / "local/running/web1").exists()


def test_vm_start_raises_the_kernels_aio_limit_but_never_lowers_it(node: FakeNode) -> None:
    file = node.base / "root/proc/sys/fs/aio-max-nr"
    file.parent.mkdir(parents=True)
    file.write_text("65536\n")
    assert "sysctl -w fs.aio-max-nr=1048576\n" in node.call("kc-vm-start", "-n", "--direct", "web1").stdout
    assert file.read_text() == "65536\n"
    me = pwd.getpwuid(os.geteuid()).pw_name
    node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me)
    assert file.read_text() == "1048576\n"
    file.write_text("2000000\n")
    node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me)
    assert file.read_text() == "2000000\n"


def test_vm_start_deletes_a_tap_device_that_an_earlier_qemu_left(node: FakeNode) -> None:
    node.answer("ip", "-batch", f"test -e {node.base}/cleared || exit 1")
    node.answer("ip", "-force", f"cat > {node.base}/cleared")
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    me = pwd.getpwuid(os.geteuid()).pw_name
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me)
    assert done.returncode == 0, done
    assert [line.split(" -")[0:2] for line in node.called()][:3] == [["ip", "batch"], ["ip", "force"], ["ip", "batch"]]
    assert (node.base / "cleared").read_text() == "link delete web1.0\n"
    node.answer("ip", "-batch", "exit 1")
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me).returncode == 69


def test_vm_start_runs_no_qemu_if_the_guests_disk_is_missing(node: FakeNode) -> None:
    (node.base / "by-res/web1/0").unlink()
    done = node.call("kc-vm-start", "--direct", "web1")
    assert done.returncode == 69
    assert "setpriv" not in " ".join(node.called())


def test_vm_start_waits_and_retries_while_the_node_is_out_of_space(node: FakeNode) -> None:
    """Three such failures would leave the guest down."""
    prepare_start(node)
    node.answer("ip", "-batch", f"echo >> {node.base}/tries; test $(wc -l < {node.base}/tries) -gt 4 && exit; "
                                f"echo 'RTNETLINK answers: {FULL}' >&2; exit 2")
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=USER)
    assert done.returncode == 0 and node.called()[-1].startswith("setpriv ")
    assert done.stderr.count("its start is delayed") == 1 and FULL in done.stderr


def test_retried_vm_start_runs_only_one_swtpm(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """swtpm goes into the background, and ends only with its QEMU."""
    prepare_start(node)
    with (node.etc / "vm/web1.conf").open("a") as file:
        file.write("hardware = 2\ntpm = yes\n")
    (node.base / "drbd12").touch()
    (node.base / "by-res/web1/101").symlink_to("../../drbd12")
    node.drbd("web2", PRIMARY)  # the TPM's volume borrows its minor
    write, tries = State.write, node.base / "tries"

    def full(state: State, name: str, text: str) -> bool:
        if name == "local/definition/web1" and not tries.exists():
            tries.touch()
            raise OSError(28, FULL)
        return write(state, name, text)

    monkeypatch.setattr(State, "write", full)
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=USER)
    assert done.returncode == 0 and FULL in done.stderr
    assert len([line for line in node.called() if " swtpm " in line]) == 1


def test_vm_start_stops_retrying_when_the_administrator_stops_the_guest(node: FakeNode) -> None:
    prepare_start(node)
    node.answer("ip", "-batch", f"mkdir -p {node.run}/local/stopped; echo yes 3 > {node.run}/local/stopped/web1; "
                                f"echo 'RTNETLINK answers: {FULL}' >&2; exit 2")
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=USER).returncode == 75
    node.facts({"local/running/web1": ""})
    node.call("kc-vm-stop", "--ended", "web1", SERVICE_RESULT="success", EXIT_CODE="exited", EXIT_STATUS="75")
    assert not (node.run / "local/off/web1").exists() and not (node.run / "local/running/web1").exists()


def test_vm_start_runs_qemu_paused_and_ready_to_receive_for_an_incoming_migration(node: FakeNode) -> None:
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.facts({"local/incoming/web1": "16010"})
    me = pwd.getpwuid(os.geteuid()).pw_name
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me).returncode == 0
    assert node.called()[-1].endswith("-S -incoming defer")
    assert not (node.run / "local/running/web1").exists()


def test_qemu_restarted_just_after_its_migration_does_not_wait_for_another_incoming_migration(node: FakeNode) -> None:
    """kc-migrate has not ended yet, but no more memory will arrive."""
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.facts({**RUNS_HERE, "local/incoming/web1": "16010 ready"})
    me = pwd.getpwuid(os.geteuid()).pw_name
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me).returncode == 0
    assert "-incoming" not in node.called()[-1]


def test_guest_does_not_boot_while_the_peers_disk_is_primary_too(node: FakeNode) -> None:
    node.drbd("web1", BOTH_PRIMARY)
    assert node.call("kc-vm-start", "--direct", "--timeout", "0.5", "web1").returncode == 107
    assert node.called() == []


def test_qemu_may_open_as_many_files_as_the_hard_limit_allows(node: FakeNode) -> None:
    (node.base / "bin/setpriv").write_text("#!/bin/sh\nulimit -n\n")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (512, limits[1]))
    try:
        assert direct_start(node).stderr == f"{limits[1]}\n"
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.mark.needs("root")
@pytest.mark.parametrize("mtu", [1400, 9000])
@pytest.mark.needs("bridges")
def test_tap_gets_the_mtu_of_its_bridge(node: FakeNode, mtu: int) -> None:
    """The bridge has no MTU of its own, so it follows its smallest port."""
    put(node.base / "root/sys/class/net/br0/mtu", str(mtu))
    node.answer("ip", "-batch", f"cat > {node.base}/batch")
    assert direct_start(node).returncode == 0
    lan = f"link add br0 type bridge\ntuntap add dev lan mode tap\nlink set lan mtu {mtu} master br0\n"
    script = lan + (node.base / "batch").read_text() + "link show br0\nlink show web1.0\n"
    done = subprocess.run(["unshare", "--net", "ip", "-batch", "-"], input=script, capture_output=True, text=True)
    assert done.stdout.count(f" mtu {mtu} ") == 2, done


def test_vm_start_triggers_kc_failover_only_if_other_guests_wait_to_start(node: FakeNode) -> None:
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    user = pwd.getpwuid(os.geteuid()).pw_name
    for turn, woken in ((None, False), ("", True)):
        node.facts({"turn": turn, "wake/failover": None})
        assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=user).returncode == 0
        assert (node.run / "wake/failover").exists() is woken

"""When kc-housekeeping starts a rehearsal."""

import os
from collections.abc import Callable
from unittest import mock

import pytest

from kisscluster.base.config import load
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import fingerprint
from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.node import FakeNode, put, until
from tests.cli.situations import rehearsal_calls

pytestmark = pytest.mark.long


def test_tick_runs_kc_rehearse_once_after_a_change_of_disk_package_bridge_kvm_or_configuration(
        node: FakeNode) -> None:
    """It waits until no guest is starting, and rehearses each change only once."""
    root, begins = node.base / "root", ["systemctl --no-block start kc-rehearse.service"]
    for folder in ("etc/drbd.d", "var/lib/dpkg", "sys/class/net/br0/bridge", "dev"):
        (root / folder).mkdir(parents=True)
    vm = node.etc / "vm/web1.conf"
    node.called()
    changes: list[Callable[[], object]] = [
        lambda: (root / "etc/drbd.d/web1.res").write_text("resource web1 { volume 0 { disk /dev/new; } }"),
        lambda: node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r"),
        lambda: (root / "dev/new").touch(),  # a replacement for the failed disk
        lambda: (root / "var/lib/dpkg/status").write_text("Package: qemu"),
        lambda: (root / "sys/class/net/br0/bridge").rmdir(),
        lambda: (root / "dev/kvm").write_text(""),
        lambda: (root / "dev/kvm").chmod(0o660),
        lambda: vm.write_text(vm.read_text() + "order = 3\n"),
    ]
    for change in changes:
        change()
        node.facts({"plan": "start:web2"})
        assert rehearsal_calls(node) == []
        node.facts({"plan": "ask:web2"})
        assert rehearsal_calls(node) == begins
        with mock.patch.dict(os.environ, node.environment()):
            config = load(str(node.etc / "kisscluster.conf"))
            node.facts({"rehearsed": fingerprint(config, State(str(node.run)), False)})
        assert rehearsal_calls(node) == []


@pytest.mark.parametrize(("unready", "seconds"), [(False, 3600), (True, 300)])
def test_rehearsal_is_due_every_hour_and_after_a_problem_every_five_minutes(
        node: FakeNode, rehearsal_clock: mock.Mock, unready: bool, seconds: int) -> None:
    def at(uptime: int) -> str:
        rehearsal_clock.return_value = uptime
        return fingerprint(load(str(node.etc / "kisscluster.conf")), State(str(node.run)), unready)

    with mock.patch.dict(os.environ, node.environment()):
        assert at(seconds) == at(2 * seconds - 1) != at(2 * seconds)


def test_rehearsal_after_a_problem_is_repeated_once_lvm_has_changed(node: FakeNode, rehearsal_clock: mock.Mock) -> None:
    with mock.patch.dict(os.environ, node.environment()):
        config, run = load(str(node.etc / "kisscluster.conf")), State(str(node.run))
        before = [fingerprint(config, run, unready) for unready in (False, True)]
        (node.base / "root/etc/lvm/backup").mkdir(parents=True)
        assert fingerprint(config, run, False) == before[0] and fingerprint(config, run, True) != before[1]


def test_rehearsal_is_not_repeated_if_only_the_timestamp_of_dev_kvm_changes(node: FakeNode) -> None:
    """KVM reports each new VM to udev, including that of a rehearsal."""
    kvm = node.base / "root/dev/kvm"
    put(kvm, "")
    node.answer("drbdadm", "sh-resources", f"touch {kvm}")
    node.call("kc-rehearse")
    node.call("kc-housekeeping")
    node.call("kc-rehearse")
    assert rehearsal_calls(node) == []


def test_rehearsal_is_repeated_if_a_configuration_changes_during_it(node: FakeNode) -> None:
    """Otherwise a corrected error would be reported for another five minutes."""
    file = node.etc / "vm/web1.conf"
    good = file.read_text()
    file.write_text(f"{good}memory =\n")
    node.answer("drbdadm", "sh-resources", f"cp {node.base}/good {file}")  # after the definitions were read
    (node.base / "good").write_text(good)
    node.call("kc-rehearse")
    node.called()
    assert file.read_text() == good
    assert rehearsal_calls(node)


def test_rehearsal_is_repeated_if_a_disk_fails_during_it_and_is_repaired(node: FakeNode) -> None:
    """The state is then the same as at the start of the rehearsal, but the result is out of date."""
    node.call("kc-rehearse")
    node.call("kc-housekeeping")
    node.call("kc-rehearse")
    assert rehearsal_calls(node) == []
    fail = f"sed -i '0,/ds:UpToDate/s//ds:Diskless/' {node.base}/proc"
    node.answer("drbdadm", "sh-resources", fail)
    node.call("kc-rehearse")
    assert "Diskless" in (node.base / "proc").read_text()
    node.drbd("web1", BOTH_SECONDARY)
    assert rehearsal_calls(node)


def test_killed_rehearsal_is_repeated(node: FakeNode) -> None:
    """kc-failover kills it. Otherwise a corrected error would be reported for another five minutes."""
    node.call("kc-rehearse")
    node.call("kc-housekeeping")
    node.call("kc-rehearse")
    assert rehearsal_calls(node) == []
    node.answer("drbdadm", "sh-resources", "kill -KILL $PPID")
    assert node.call("kc-rehearse").returncode == -9
    assert rehearsal_calls(node)


def written_now(node: FakeNode) -> int:
    (node.base / "now").write_text("")
    return (node.base / "now").stat().st_ctime_ns


def test_fingerprint_of_a_rehearsals_inputs_changes_if_the_qemu_binary_was_briefly_missing(node: FakeNode) -> None:
    """The program exists both at the start and at the end of the rehearsal."""
    qemu = node.base / "root/usr/bin/qemu-system-x86_64"
    qemu.parent.mkdir(parents=True, exist_ok=True)
    qemu.touch()
    with mock.patch.dict(os.environ, node.environment()):
        config, run = load(str(node.etc / "kisscluster.conf")), State(str(node.run))
        before = fingerprint(config, run, False)
        assert fingerprint(config, run, False) == before
        known = qemu.stat().st_ctime_ns
        until(lambda: written_now(node) > known)  # file times advance only with the kernel's tick
        qemu.rename(qemu.with_name("away")).rename(qemu)
        assert fingerprint(config, run, False) != before


def test_no_rehearsal_begins_right_after_a_boot_or_before_a_drill_is_cleaned_up(node: FakeNode) -> None:
    begins, links = "systemctl --no-block start kc-rehearse.service", (node.run / "links").read_text().strip()
    node.facts({"links": links.replace("starting=no", "starting=yes")})
    assert begins not in rehearsal_calls(node)
    node.facts({"links": links})
    put(node.lib / "drill", "")
    assert begins not in rehearsal_calls(node)
    (node.lib / "drill").unlink()
    assert begins in rehearsal_calls(node)

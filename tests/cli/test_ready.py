"""Is a node ready for what comes next? What the tick sees, and what both nodes tell."""

import os
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from unittest import mock

from kisscluster.base.config import load, load_vm
from kisscluster.base.secret import heartbeat_digest
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import fingerprint
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.node import FakeNode, put, until


def age(fact: Path) -> None:
    """It has been so for a minute."""
    then = time.time() - 60
    os.utime(fact, (then, then))


def rehearsal(node: FakeNode) -> list[str]:
    node.call("kc-quorum")
    return [line for line in node.called() if "kc-rehearse" in line]


def test_a_change_has_the_node_rehearse(node: FakeNode) -> None:
    """Of whatever a start depends on: but only while nothing happens, and once it has been seen."""
    root, begins = node.base / "root", ["systemctl --no-block start kc-rehearse.service"]
    for folder in ("etc/drbd.d", "var/lib/dpkg", "sys/class/net/br0/bridge", "dev"):
        (root / folder).mkdir(parents=True)
    vm = node.etc / "vm/web1.conf"
    node.call("kc-quorum")                                      # a decision, and all that is new
    node.called()
    changes: list[Callable[[], object]] = [
        lambda: (root / "etc/drbd.d/web1.res").write_text("resource web1 { volume 0 { disk /dev/new; } }"),
        lambda: node.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r"),
        lambda: (root / "dev/new").touch(),                     # in place of the failed one
        lambda: (root / "var/lib/dpkg/status").write_text("Package: qemu"),
        lambda: (root / "sys/class/net/br0/bridge").rmdir(),
        lambda: (root / "dev/kvm").write_text(""),
        lambda: (root / "dev/kvm").chmod(0o660),
        lambda: vm.write_text(vm.read_text() + "order = 3\n"),
    ]
    for change in changes:
        change()
        node.facts({"plan": "start:web2"})
        assert rehearsal(node) == []
        node.facts({"plan": "ask:web2"})
        assert rehearsal(node) == begins
        with mock.patch.dict(os.environ, node.environment()):
            config = load(str(node.etc / "kisscluster.conf"))
            node.facts({"rehearsed": fingerprint(config, State(str(node.run)), False)})
        assert rehearsal(node) == []


def test_a_rehearsal_is_not_repeated_because_udev_touches_dev_kvm(node: FakeNode) -> None:
    """KVM reports each new VM to udev, also that of a rehearsal."""
    kvm = node.base / "root/dev/kvm"
    put(kvm, "")
    node.answer("drbdadm", "sh-resources", f"touch {kvm}")
    node.call("kc-rehearse")
    node.call("kc-quorum")
    node.call("kc-rehearse")
    assert rehearsal(node) == []


def test_what_changes_during_a_rehearsal_is_tried_again(node: FakeNode) -> None:
    """A mistake that is mended meanwhile is not told for another five minutes."""
    file = node.etc / "vm/web1.conf"
    good = file.read_text()
    file.write_text(f"{good}memory =\n")
    node.answer("drbdadm", "sh-resources", f"cp {node.base}/good {file}")  # after the definitions were read
    (node.base / "good").write_text(good)
    node.call("kc-rehearse")
    node.call("kc-quorum")                                      # a decision, and all that is new
    node.called()
    assert file.read_text() == good
    assert rehearsal(node)


def test_a_disk_that_fails_during_a_rehearsal_and_is_repaired_is_tried_again(node: FakeNode) -> None:
    """All is then as it was when the rehearsal began, but its result is out of date."""
    node.call("kc-rehearse")
    node.call("kc-quorum")
    node.call("kc-rehearse")
    assert rehearsal(node) == []
    fail = f"sed -i '0,/ds:UpToDate/s//ds:Diskless/' {node.base}/proc"
    node.answer("drbdadm", "sh-resources", fail)
    node.call("kc-rehearse")
    assert "Diskless" in (node.base / "proc").read_text()
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/UpToDate r")
    assert rehearsal(node)


def test_a_guest_that_is_made_during_a_rehearsal_is_no_alarm(node: FakeNode) -> None:
    node.answer("systemctl", "show", f"cp {node.etc}/vm/web1.conf {node.etc}/vm/shop.conf")  # the files have been read
    node.call("kc-rehearse")
    assert (node.etc / "vm/shop.conf").exists() and not (node.run / "local/unready/shop").exists()


def test_a_rehearsal_that_was_killed_is_tried_again(node: FakeNode) -> None:
    """As kc-failover does; a mistake that was mended meanwhile would be told for another five minutes."""
    node.call("kc-rehearse")
    node.call("kc-quorum")
    node.call("kc-rehearse")
    assert rehearsal(node) == []
    node.answer("drbdadm", "sh-resources", "kill -KILL $PPID")
    assert node.call("kc-rehearse").returncode == -9
    assert rehearsal(node)


def test_a_node_that_can_write_no_mark_is_not_fit(node: FakeNode) -> None:
    """Its guests go to the other one, unless that says the same of itself."""
    assert node.call("kc-quorum").stdout.startswith("decision=home")
    node.lib.rename(node.base / "gone")
    assert node.call("kc-quorum").stdout.startswith("decision=home"), "it may be for a moment only"
    age(node.run / "local/wrong/state")
    done = node.call("kc-quorum")
    assert done.stdout.startswith("decision=none reason='node1 cannot start any guest"), done
    assert f"! pair: {node.lib} cannot be used: No such file or directory [state]\n" in node.call("kc-status").stdout
    node.facts({"peer/local/wrong/state": "/var/lib/kisscluster is read-only [readonly /var/lib/kisscluster]"})
    age(node.run / "peer/local/wrong/state")
    assert node.call("kc-quorum").stdout.startswith("decision=home reason='one of the nodes cannot start any guest'")
    said = node.call("kc-status").stdout
    assert "! node2: /var/lib/kisscluster is read-only; its disk is probably failing: " in said


def test_a_fence_command_that_can_prove_nothing_is_told(node: FakeNode) -> None:
    """By both nodes, before it is needed; its end, too, which is a file that has come."""
    node.configure(fence="ipmitool -f /etc/kisscluster/board power off")
    (node.base / "bin/ipmitool").symlink_to("/bin/true")
    node.call("kc-rehearse")
    said = node.call("kc-status").stdout
    command = "scp -p node2:/etc/kisscluster/board /etc/kisscluster/board"
    told = "! pair: node2's fence command would fail: it needs /etc/kisscluster/board, which is not there [fence]"
    assert f"{told}\n    {command}\n" in said
    node.call("kc-quorum")
    assert (node.run / "local/wrong/fence").exists(), "it is not the tick's"
    node.called()
    board = node.base / "root/etc/kisscluster/board"
    board.parent.mkdir(parents=True)
    board.write_text("geheim")
    assert rehearsal(node)
    node.call("kc-rehearse")
    assert not (node.run / "local/wrong/fence").exists()


def test_a_kernel_with_another_drbd_is_told_before_it_boots(node: FakeNode) -> None:
    """Both nodes may get it by unattended upgrades, and no guest would start on either."""
    kernel, root = "98.12.107+deb13-amd64", node.base / "root"
    for file in (f"boot/vmlinuz-{kernel}", f"lib/modules/{kernel}/modules.dep"):
        put(root / file, "")
    modinfo = node.base / "bin/modinfo"
    modinfo.write_text(f"#!/bin/sh\ntest \"$*\" = '-k {kernel} -F version drbd' && echo 9.3.3\n")
    modinfo.chmod(0o755)
    node.call("kc-rehearse")
    node.call("kc-quorum")
    said = node.call("kc-status").stdout
    told = f"after a reboot node1 cannot start any guest: the kernel {kernel} has DRBD 9.3.3, and guests need 8.4"
    assert f"! pair: {told} [kernel]\n    apt remove linux-image-{kernel} && apt-mark hold linux-image-amd64\n" in said
    (root / f"boot/vmlinuz-{kernel}").unlink()
    node.call("kc-rehearse")
    assert "[kernel]" not in node.call("kc-status").stdout


def test_no_file_is_blamed_for_a_kernel_with_another_drbd(node: FakeNode) -> None:
    """drbdadm is the program for DRBD 9 then, and refuses files that are right."""
    put(node.base / "proc", "version: 9.3.3 (api:2/proto:118-124)")
    for vm in ("web1", "web2"):
        (node.base / f"by-res/{vm}/0").unlink()
        node.facts({f"drbd/{vm}": None})
    for verb in ("sh-resources", "sh-dev", "dump", "-c"):
        node.answer("drbdadm", verb, "echo '/etc/drbd.d/web1.res:9: Parse error: expected a disk option' >&2; exit 10")
    before = node.call("kc-status").stdout
    assert node.call("kc-rehearse").returncode == 1
    for said in (before, node.call("kc-status").stdout):
        assert f"node1 cannot start any guest: the kernel {os.uname().release} has DRBD 9.3.3" in said, said
        assert "/etc/drbd.d" not in said and "kc-adjust" not in said, said


def test_what_the_heartbeat_has_not_heard_of_is_told(node: FakeNode) -> None:
    file, secret = node.etc / "kisscluster.conf", node.etc / "secret"
    secret.write_text("a" * 40)
    secret.chmod(0o600)
    with mock.patch.dict(os.environ, node.environment()):
        node.facts({"works_with": heartbeat_digest(load(str(file)), b"a" * 40)})
    node.call("kc-quorum")
    assert not list((node.run / "local").glob("wrong/*"))
    file.write_text(file.read_text().replace("ping = 192.0.2.1", "ping = 192.0.2.99"))
    node.call("kc-quorum")
    said = node.call("kc-status").stdout
    assert "! pair: kc-heartbeat works with an older configuration or secret [heartbeat]\n    ssh node2 cat " in said
    secret.chmod(0o644)
    node.call("kc-quorum")
    said = node.call("kc-status").stdout
    assert f"mode 0644: expected 0600, nobody but root may read it [secret]\n    chmod 0600 {secret}" in said


def test_a_guest_that_stands_still_is_told_and_its_interface_goes_back(node: FakeNode) -> None:
    """A backup script left it paused, and `systemctl restart networking` made its bridge anew."""
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags", "other/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    node.facts({"local/running/web1": ""})
    node.call("kc-quorum")
    node.called()
    put_back = "ip link set dev web1.0 master br0 up"
    with node.qemu(status="prelaunch"):
        node.call("kc-quorum")
    assert "QEMU reports prelaunch [halted]" in node.call("kc-status").stdout, "it was reset while it stood still"
    node.called()
    with node.qemu(status="paused"):
        node.call("kc-quorum")
    assert [line for line in node.called() if line.startswith("ip ")] == [put_back]
    said = node.call("kc-status").stdout
    assert "! web1: the guest is halted, QEMU reports paused [halted]\n    kc-monitor web1 qmp cont\n" in said
    (interfaces / "web1.0/master").mkdir()
    node.facts({"peer/local/halted/web2": "io-error"})
    with node.qemu():
        node.call("kc-quorum")
    assert put_back not in node.called()
    said = node.call("kc-status").stdout
    assert "web1: its guest" not in said
    first = "a disk gave an error, or is full: fix that first"
    assert f"QEMU reports io-error; {first}; type on node2 [halted]\n    kc-monitor web2 " in said


def test_an_interface_that_is_off_goes_on_again_unless_a_person_works_on_the_network(node: FakeNode) -> None:
    """`ip link set web1.0 down`; the guest sees nothing of that."""
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags", "web1.0/master", "other/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    (interfaces / "other/flags").write_text("0x1002\n")
    node.facts({"local/running/web1": "", "local/maintenance": "yes 1"})

    def called(flags: str) -> list[str]:
        (interfaces / "web1.0/flags").write_text(f"{flags}\n")
        with node.qemu():
            node.call("kc-quorum")
        return [line for line in node.called() if line.startswith("ip ")]
    called("0x1002")
    assert called("0x1002") == []
    node.facts({"local/maintenance": "no 2"})
    called("0x1002")
    assert called("0x1002") == ["ip link set dev web1.0 up"]
    assert called("0x1003") == []


def test_a_qemu_that_answers_nobody_is_told(node: FakeNode) -> None:
    """As one that hangs on a dead device."""
    (node.run / "vm/web1").mkdir(parents=True)
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    node.facts({"local/running/web1": ""})
    with socket.socket(socket.AF_UNIX) as listener, subprocess.Popen([node.base / "kc-web1", "300"]) as process:
        put(node.run / "vm/web1/pid", str(process.pid))
        listener.bind(str(node.run / "vm/web1/qmp"))
        listener.listen()
        node.call("kc-quorum")
        node.call("kc-quorum")
        assert "hangs" not in node.call("kc-status").stdout, "it may be busy"
        age(node.run / "silent/web1")
        node.call("kc-quorum")
        process.kill()
    told = node.call("kc-status").stdout
    again = "kc-vm-stop --now web1 && kc-vm-start web1"
    assert f"! web1: its QEMU hangs; the command cuts its power [halted]\n    {again}" in told
    (node.run / "vm/web1/qmp").unlink()
    with node.qemu():
        node.call("kc-quorum")
    assert "hangs" not in node.call("kc-status").stdout


def test_what_cannot_move_is_told_before_a_standby(node: FakeNode) -> None:
    """It is nothing wrong, but its guest is shut down."""
    node.drbd("web1", "Connected Primary/Secondary UpToDate/UpToDate r")
    node.drbd("web2", "Connected Secondary/Primary UpToDate/UpToDate r")
    node.facts({"local/running/web1": "", "peer/local/running/web2": "",
                "local/unmovable/web1": "the device cannot move"})
    (node.etc / "secret").write_text("a" * 40)
    (node.etc / "secret").chmod(0o600)
    for _ in "12":
        node.call("kc-quorum")
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "! web1: cannot migrate live, so a planned move restarts it: the dev" in done.stdout
    node.facts({"local/missed/web1": "none: QEMU says failed"})
    assert "web1 cannot be live-migrated" in node.call("kc-standby", "on").stderr
    assert not (node.run / "local/missed/web1").exists(), "what failed before is tried again"


def test_a_guest_that_the_peers_qemu_would_refuse(node: FakeNode) -> None:
    """QEMU 10.0.13 gives queues that 11 refuses; what runs is asked, not what is installed."""
    node.facts({"local/running/web1": "", "peer/local/qemu": "11.1.2"})

    def told(size: int) -> bool:
        with node.qemu(x_query_virtio=[{"path": "/machine/a"}, {"path": "/machine/b"}],
                       qom_get="virtio-blk-device", x_query_virtio_queue_status={"vring-num": size}):
            node.call("kc-quorum")
        said = "! web1: cannot migrate live, so a planned move restarts it: QEMU 11.1.2 on node2 "
        return f"{said}refuses" in node.call("kc-status").stdout

    node.call("kc-quorum")
    assert told(1024) and not told(256)
    node.facts({"peer/local/qemu": "7.2.22"})
    assert not told(1024)
    node.facts({"peer/local/qemu": "11.1.2"})
    assert told(1024)
    assert "web1 cannot be live-migrated" in node.call("kc-standby", "on").stderr


def test_a_guest_with_the_processor_of_its_node(node: FakeNode) -> None:
    """By what it runs with; the peer's processor is remembered while that node reboots."""
    cpuinfo = node.base / "root/proc/cpuinfo"
    cpuinfo.parent.mkdir(parents=True)
    cpuinfo.write_text("vendor_id : GenuineIntel\nmodel name : New\nflags : fpu vme\n\n")
    node.facts({"peer/local/processor": "Old, x86-64-v3, GenuineIntel 12345678"})
    for _ in "12":
        node.call("kc-quorum")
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
    assert why("hardware = 3").endswith("x86-64-v2): cpu = x86-64-v2 suits both"), "the peer may know no later one"
    node.facts({"kvm": "6.85.7.1"})
    assert why("hardware = 3").endswith(": cpu = x86-64-v2 and hardware = 5 suit both")
    assert why("hardware = 1").endswith(": cpu = x86-64-v2 suits both"), "its devices would move"


def test_who_could_not_start_is_told_on_both_nodes(node: FakeNode) -> None:
    """With the command for the node that lacks something, and once where both do; not of a guest that stays down."""
    no_bridge, syntax = "there is no bridge br1 [bridge br1]", '"web2.res:4: Parse error"'
    node.facts({"local/unready/web1": no_bridge, "peer/local/unready/web1": no_bridge,
                "local/unready/web2": f"drbdadm: {syntax} [syntax]",
                "peer/local/unready/all": '"drbd.d/old.res:1: Parse error" [drbd old.res]',
                "peer/local/unready/web2": "it needs /srv/a.iso, which is not there [file /srv/a.iso]"})
    said = node.call("kc-status").stdout
    either = "could not start on either node: there is no bridge br1; type this on both nodes"
    assert f"! web1: {either} [unready]\n    ip -brief link" in said
    assert f"! web2: could not start on node1: drbdadm: {syntax} [unready]\n    editor /etc/drbd.d/web2.res && " in said
    assert '! pair: drbdadm fails on node2: "drbd.d/old.res:1: Parse error"; type on node2 [drbdadm]\n' in said
    node.facts({"local/unready/web2": None, "local/stopped/web1": "yes 1"})
    said = node.call("kc-status").stdout
    assert "! web2: could not start on node2: it needs /srv/a.iso, which is not there; type on node2" in said
    assert "\n    scp -p node1:/srv/a.iso /srv/a.iso\n" in said
    assert "! web1" not in said


def test_a_disk_whose_file_is_gone_is_told_while_it_is_up(node: FakeNode) -> None:
    """After the next boot it would be missing; while another file has a mistake, drbdadm knows of none."""
    node.answer("drbdadm", "sh-dev", "test $2 != web1 || { echo web1 not defined in your config >&2; exit 1; }")
    assert "web1: there is no DRBD resource" in node.call("kc-rehearse").stderr
    assert "scp -p node2:/etc/drbd.d/web1.res /etc/drbd.d/ && kc-adjust -v web1\n" in node.call("kc-status").stdout
    node.answer("drbdadm", "sh-resources", "echo drbd.d/web2.res:3: Parse error >&2; exit 10")
    assert "no DRBD resource" not in node.call("kc-rehearse").stderr


def test_a_mistake_in_a_definition_comes_with_its_file(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text().replace("memory = ", "memory "))
    assert "Invalid line" in (said := node.call("kc-status").stdout) and f"\n    editor {file}\n" in said


def test_a_definition_that_is_gone_comes_from_the_other_node(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    node.facts({"local/running/web1": ""})
    node.settle()
    file.unlink()
    assert f"\n    scp -p node2:{file} {file}\n" in node.call("kc-status").stdout


def written_now(node: FakeNode) -> int:
    (node.base / "now").write_text("")
    return (node.base / "now").stat().st_ctime_ns


def test_a_program_that_was_away_during_a_rehearsal_is_tried_again(node: FakeNode) -> None:
    """It was there when that began, and is there again when it ends."""
    qemu = node.base / "root/usr/bin/qemu-system-x86_64"
    qemu.parent.mkdir(parents=True, exist_ok=True)
    qemu.touch()
    with mock.patch.dict(os.environ, node.environment()):
        config, run = load(str(node.etc / "kisscluster.conf")), State(str(node.run))
        before = fingerprint(config, run, False)
        assert fingerprint(config, run, False) == before
        known = qemu.stat().st_ctime_ns
        until(lambda: written_now(node) > known)  # a file's time stands still until the kernel's next tick
        qemu.rename(qemu.with_name("away")).rename(qemu)
        assert fingerprint(config, run, False) != before


def test_what_keeps_a_node_from_starting_any_guest_is_one_line(node: FakeNode) -> None:
    """Of its guests only what is wrong beside that."""
    kvm = "it needs /dev/kvm, which is not there [kvm]"
    node.facts({"peer/local/wrong/qemu": f"this node cannot start any guest: {kvm}",
                "peer/local/unready/web1": kvm, "peer/local/unready/web2": "there is no bridge br1 [bridge br1]"})
    said = node.call("kc-status").stdout
    assert said.count("/dev/kvm, which is not there") == 1 == said.count("node2 cannot start any guest")
    assert "! web2: could not start on node2: there is no" in said
    node.facts({"peer/local/wrong/qemu": None})
    assert "! web1: could not start on node2: it needs /dev/kvm" in node.call("kc-status").stdout


def test_who_empties_a_node_is_told_which_guests_stay(node: FakeNode) -> None:
    """As while the storage cable is out."""
    node.facts({"local/running/web1": ""})
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    said = node.call("kc-standby", "on").stderr
    assert "web1 stays here for now: its disks are not the same on both nodes" in said and "web2" not in said


def test_a_missing_usb_device_is_a_warning_for_each_node(node: FakeNode) -> None:
    conf = node.etc / "vm/web1.conf"
    plain = conf.read_text()
    conf.write_text(f'{plain}extra = "-device usb-host,vendorid=0x1234,productid=0x5678"\n')
    reason = "no USB device with vendorid=0x1234,productid=0x5678 is plugged in"
    assert f"web1: {reason}" in node.call("kc-rehearse", "web1").stderr
    node.facts({"peer/local/usb/web1": "QEMU's user may not open /dev/bus/usb/001/004"})
    status = node.call("kc-status").stdout
    assert f"web1: on node1 it would lack its USB device: {reason}" in status
    assert "web1: on node2 it would lack its USB device: QEMU's user may not open" in status
    conf.write_text(plain)
    node.call("kc-rehearse", "web1")
    assert "on node1 it runs without" not in node.call("kc-status").stdout

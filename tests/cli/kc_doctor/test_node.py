"""kc-doctor's output, and its checks of the node's system and configuration."""

import json
import os
import subprocess
from unittest.mock import ANY

import pytest

from kisscluster.monitoring.doctor.read_libvirt import others
from tests.cli.doctor_node import BY_HAND, SYSTEMCTL_SHOW, DoctorNode
from tests.cli.node import DEAD


def test_doctor_reports_nothing_on_a_correct_node(doctor: DoctorNode) -> None:
    assert doctor.expect(0) == ""
    done = doctor.call("kc-doctor", "--json")
    assert (done.returncode, json.loads(done.stdout)) == (0, {"findings": [], "unknown": [], "emptying": ANY})
    assert f"ping -q -c3 -i0.2 -W1 -Mdo -s{9000 - 28} 10.0.0.2" in doctor.called()


def test_doctor_changes_nothing_and_runs_only_queries(doctor: DoctorNode) -> None:
    before = doctor.snapshot()
    doctor.expect(0)
    assert doctor.snapshot() == before
    queries = ("systemctl show ", "timedatectl show ", "ip -json ", "ip route get ", "ping ", "drbdadm dump",
             "drbdadm -d adjust ", "nft --stateless --terse list ")
    assert [line for line in doctor.called() if not line.startswith(queries)] == []


@pytest.mark.parametrize(("program", "verb", "script", "message", "command"), [
    ("systemctl", "show", SYSTEMCTL_SHOW.replace("echo enabled", "echo disabled"), "kisscluster.target is not enabled",
     "systemctl enable --now kisscluster.target"),
    ("systemctl", "show", SYSTEMCTL_SHOW.replace("echo enabled", "echo"), "target is not enabled", "systemctl enable"),
    ("systemctl", "show", SYSTEMCTL_SHOW.replace("echo disabled", "echo enabled"), "drbd.service is enabled",
     "systemctl disable drbd.service"),
    ("systemctl", "show", SYSTEMCTL_SHOW.replace("echo 30s", "echo 0"), "does not use the watchdog",
     "RuntimeWatchdogSec=30"),
    ("timedatectl", "show", "echo no", "clock is not synchronised", "timedatectl set-ntp true"),
    ("ping", "-q", 'test "$5" != -Mdo || exit 1', "packets of 9000 bytes", "ping -Mdo -s8972 10.0.0.2"),
    ("drbdadm", "-d", "echo drbdsetup-84 disk-options 10 --set-defaults", "web1: the kernel's DRBD options",
     "kc-adjust web1"),
])
def test_doctor_reports_a_wrong_system_setting_with_the_command_that_fixes_it(
        program: str, verb: str, script: str, message: str, command: str, doctor: DoctorNode) -> None:
    doctor.answer(program, verb, script)
    lines = doctor.expect(1, message).splitlines()
    (index,) = [index for index, line in enumerate(lines) if message in line]
    assert lines[index].startswith("! ") and command in lines[index + 1]


def test_doctor_exits_with_1_if_it_finds_a_fault_even_if_another_check_is_unknown(doctor: DoctorNode) -> None:
    (doctor.base / "root/proc/sys/kernel/panic").unlink()
    doctor.expect(112, "not known: panic")
    doctor.answer("timedatectl", "show", "echo no")
    assert "not known: panic" in doctor.expect(1, "clock")


def test_doctor_reports_a_kernel_that_does_not_reboot_after_a_panic(doctor: DoctorNode) -> None:
    doctor.put("proc/sys/kernel/panic", "0\n")
    assert "    echo kernel.panic=10 > /etc/sysctl.d/" in doctor.expect(1, "kernel.panic is 0")


@pytest.mark.parametrize(("name", "value"), [("warn_limit", 1), ("warn_limit", 100), ("panic_on_warn", 1)])
def test_doctor_reports_a_kernel_that_panics_after_a_warning(doctor: DoctorNode, name: str, value: int) -> None:
    doctor.put(f"proc/sys/kernel/{name}", "0\n")
    assert doctor.call("kc-doctor").returncode == 0
    doctor.put(f"proc/sys/kernel/{name}", f"{value}\n")
    assert f"echo kernel.{name}=0 " in doctor.expect(1, f"kernel.{name} is not 0")


def test_doctor_reports_lvm_without_a_filter_for_the_guests_disks(doctor: DoctorNode) -> None:
    """A node without LVM needs no filter. The offered command is the one in the manual."""
    program = doctor.base / "bin/lvmconfig"
    program.write_text("#!/bin/sh\nprintf '%s\\n' 'global_filter=[\"a|.*|\"]' 'filter=[\"a|.*|\"]' use_devicesfile=0\n")
    program.chmod(0o755)
    doctor.expect(0)
    doctor.put("usr/sbin/lvmconfig", "")
    output = doctor.expect(1, "no filter keeps node1's LVM out of the guests' disks")
    assert next(line for line in output.splitlines() if "global_filter" in line) in BY_HAND
    program.write_text("#!/bin/sh\nexit 4\n")
    doctor.expect(112, "? node1: not known: lvm")


def test_doctor_reports_a_missing_short_or_world_readable_secret(doctor: DoctorNode) -> None:
    secret = doctor.etc / "secret"
    secret.chmod(0o644)
    doctor.expect(1, "mode 0644: expected 0600")
    secret.chmod(0o600)
    secret.write_text("short")
    doctor.expect(1, "expected at least 32")
    secret.unlink()
    get = f"ssh node2 'test -e {secret} || kc-keygen -q' && scp -p node2:{secret} {secret}"
    assert get in doctor.expect(1, "not found: expected the shared key")
    secret.mkdir()
    doctor.expect(112, "? ", "secret")


def test_doctor_offers_chmod_and_not_scp_for_a_secret_that_other_users_can_read(doctor: DoctorNode) -> None:
    (doctor.etc / "secret").chmod(0o640)
    output = doctor.expect(1, "mode 0640")
    assert f"    chmod 0600 {doctor.etc}/secret\n" in output and "scp" not in output


def local_diff_lines(doctor: DoctorNode, command: str) -> list[str]:
    """Run the offered diff command, and return this node's lines. Without -n, ssh would consume its input."""
    ssh = '#!/bin/sh\n[ "$1" = -n ] && sh -c "$3" | sed "s/= 65/= 64/"\n'
    doctor.put("ssh/ssh", ssh)
    (doctor.base / "root/ssh/ssh").chmod(0o755)
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=False,
                          env={"PATH": f"{doctor.base}/root/ssh:/usr/bin:/bin"})
    return [line for line in done.stdout.splitlines() if line.startswith("<")]


def test_doctor_reports_a_different_configuration_on_the_peer_with_a_diff_command(doctor: DoctorNode) -> None:
    doctor.edit("vm/web1.conf", "64", "65", same=False)
    output = doctor.expect(1, "pair: the nodes' configuration differs")
    command = next(line for line in output.splitlines() if "diff <(" in line)
    assert local_diff_lines(doctor, command) == ["< memory = 65"]
    doctor.facts({"peer/local/config": None})
    doctor.expect(112, "? ", "same")
    doctor.facts({"peer/local/config": doctor.digest()})
    doctor.expect(0)
    doctor.links(DEAD.replace("trace=down", "trace=up"))
    doctor.expect(112, "? ", "same")


def test_doctor_reports_an_invalid_guest_configuration(doctor: DoctorNode) -> None:
    (doctor.etc / "vm/bad.conf").write_text("node = node1\n")
    doctor.facts({"peer/local/config": doctor.digest()})
    doctor.expect(1, "configuration: ", "bad.conf", "memory")


def test_doctor_warns_of_a_value_that_a_hash_sign_cuts_off(doctor: DoctorNode) -> None:
    """A # after a blank begins an ordinary comment, and gives no warning."""
    doctor.edit("kisscluster.conf", "cluster = demo", "cluster = demo # ours\nbackup = /srv/back#up")
    output = doctor.expect(1, "kisscluster.conf: key backup, value '/srv/back': '#up' is taken for a comment", "quote")
    assert "key cluster" not in output


def test_doctor_reports_too_little_memory_for_all_guests_that_are_not_stopped(doctor: DoctorNode) -> None:
    doctor.edit("vm/web2.conf", "64", "1000")
    doctor.expect(1, "pair: node1 cannot hold all guests")
    doctor.facts({"local/stopped/web2": "yes 1"})
    doctor.expect(0)


def test_doctor_reports_libvirt_guests_that_take_the_pairs_memory_or_disks(doctor: DoctorNode) -> None:
    """Other libvirt guests are harmless, and are not reported."""
    shop = "<domain><memory unit='KiB'>{}</memory><devices><disk><source dev='{}' index='1'/></disk></devices></domain>"
    doctor.put("etc/libvirt/qemu/shop.xml", shop.format(1048576, "/dev/vg0/shop"))
    doctor.put("run/libvirt/qemu/shop.xml", f"<domstatus>{shop.format(65536, '/dev/vg0/shop')}</domstatus>")
    doctor.expect(0)
    doctor.put("run/libvirt/qemu/shop.xml", f"<domstatus>{shop.format(1048576, '/dev/vg0/shop')}</domstatus>")
    assert "virsh list" in doctor.expect(1, "libvirt's guests take 1024 MiB: beside them node1 cannot hold all guests")
    (doctor.base / "root/run/libvirt/qemu/shop.xml").unlink()
    link = doctor.base / "by-res/web1/0"
    link.unlink()
    link.symlink_to("/dev/drbd11")
    for disk in ("/dev/vg0/web1", "/dev/drbd11"):
        doctor.put("etc/libvirt/qemu/shop.xml", shop.format(1048576, disk))
        assert "virsh undefine --keep-nvram shop" in doctor.expect(1, "libvirt's guest shop has the disk of web1")


def test_doctor_does_not_resolve_the_paths_of_libvirt_image_files_because_nfs_may_hang(
        doctor: DoctorNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """No disk of the pair is a file, so only devices matter."""
    sources = "<source file='/srv/nfs/shop.img'/><source dev='/dev/vg0/shop'/>"
    doctor.put("etc/libvirt/qemu/shop.xml", f"<domain>{sources}</domain>")
    looked = list[str]()
    monkeypatch.setenv("KC_ROOT", str(doctor.base / "root"))
    monkeypatch.setattr(os.path, "realpath", looked.append)
    others()
    assert looked == ["/dev/vg0/shop"]

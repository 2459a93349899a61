"""kc-doctor: every check, on a node that is set up right but for one thing."""

from __future__ import annotations

import json
import os
import re
import subprocess
from pathlib import Path
from unittest.mock import ANY

import pytest

from kisscluster.base.config import digest, load
from kisscluster.monitoring.doctor.read_libvirt import others
from tests.cli.node import BIN, DEAD, HEALTHY, FakeNode

BY_HAND = (BIN.parent / "docs/install-by-hand.md").read_text()
RUNS = "Connected Primary/Secondary UpToDate/UpToDate r"
CASE = """case "$*" in
*kisscluster.target) echo enabled;;
*drbd.service) echo disabled;;
*RuntimeWatchdogUSec) echo 30s;;
esac
"""


def dump() -> str:
    """What drbdadm says of the manual's resource, for both VMs."""
    found = re.search(r"^    (resource web1 {.*?^    })", BY_HAND, re.S | re.M)
    assert found
    web1 = re.sub(r"^\s*protocol C;", "net { protocol C; }", found[1], flags=re.M)
    return f"# /etc/drbd.conf\ncommon {{\n}}\n\n{web1}\n" + web1.replace("web1", "web2")


def interfaces() -> list[dict[str, object]]:
    def link(name: str, address: str = "", kind: str = "", mtu: int = 1500) -> dict[str, object]:
        told: dict[str, object] = {"ifname": name, "mtu": mtu, "addr_info": [{"family": "inet", "local": address}]}
        return {**told, "linkinfo": {"info_kind": kind}} if kind else told
    return [link("lo", "127.0.0.1"), link("br0", "192.0.2.11", "bridge"), link("enp3s0", "10.0.0.1", mtu=9000)]


class Patient(FakeNode):
    """node1, as kc-doctor likes it."""

    def __init__(self, base: Path) -> None:
        super().__init__(base)
        for file, text in {"dev/watchdog0": "", "dev/kvm": "", "usr/sbin/sendmail": "",
                           "meminfo": "MemTotal: 1048576 kB\n", "proc/sys/kernel/panic": "10\n"}.items():
            self.put(file, text)
        (self.etc / "secret").write_text("0123456789abcdef" * 4)
        (self.etc / "secret").chmod(0o600)
        (base / "bin/qemu-system-x86_64").symlink_to("/bin/true")
        self.ssh("exit 0")
        self.tells("systemctl", "show", CASE)
        self.tells("timedatectl", "show", "echo yes")
        self.ip(interfaces())
        self.dump(dump())
        self.drbd("web1", RUNS)
        self.facts({"peer/local/config": self.digest(), "local/running/web1": ""})

    tells = FakeNode.answer

    def ssh(self, script: str) -> None:
        """What ssh to the other node does."""
        (self.base / "bin/ssh").write_text(f'#!/bin/sh\nfor line; do :; done\n{script}\n')

    def put(self, file: str, text: str) -> None:
        path = self.base / "root" / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def digest(self) -> str:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("KC_NODE", "node1")
            return digest(load(str(self.etc / "kisscluster.conf")))

    def ip(self, links: list[dict[str, object]]) -> None:
        (self.base / "ip.json").write_text(json.dumps(links))
        self.tells("ip", "-json", f"cat {self.base / 'ip.json'}")

    def dump(self, text: str) -> None:
        (self.base / "dump").write_text(text)
        self.tells("drbdadm", "dump", f"cat {self.base / 'dump'}")

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "KC_ROOT": str(self.base / "root"),
                "KC_MEMINFO": str(self.base / "root/meminfo")}

    def edit(self, file: str, old: str, new: str, same: bool = True) -> None:
        """Change a configuration file, on both nodes or here alone."""
        path = self.etc / file
        text = path.read_text()
        assert old in text
        path.write_text(text.replace(old, new))
        if same:
            self.facts({"peer/local/config": self.digest()})

    def says(self, status: int, *words: str) -> str:
        """What it prints, in which one line has all these words."""
        done = self.call("kc-doctor")
        assert done.returncode == status, done
        if words:
            assert [line for line in done.stdout.splitlines() if all(word in line for word in words)], done.stdout
        assert not done.stderr
        return done.stdout


@pytest.fixture
def patient(tmp_path: Path) -> Patient:
    return Patient(tmp_path)


def test_nothing_to_find(patient: Patient) -> None:
    assert patient.says(0) == ""
    done = patient.call("kc-doctor", "--json")
    assert (done.returncode, json.loads(done.stdout)) == (0, {"findings": [], "unknown": [], "emptying": ANY})
    assert f"ping -q -c3 -i0.2 -W1 -Mdo -s{9000 - 28} 10.0.0.2" in patient.called()


def test_it_only_looks(patient: Patient) -> None:
    before = patient.snapshot()
    patient.says(0)
    assert patient.snapshot() == before
    looks = ("systemctl show ", "timedatectl show ", "ip -json ", "ping ", "drbdadm dump",
             "drbdadm -d adjust ", "nft --stateless --terse list ")
    assert [line for line in patient.called() if not line.startswith(looks)] == []


@pytest.mark.parametrize(("program", "verb", "script", "words", "command"), [
    ("systemctl", "show", CASE.replace("echo enabled", "echo disabled"), "kisscluster.target is not enabled",
     "systemctl enable --now kisscluster.target"),
    ("systemctl", "show", CASE.replace("echo enabled", "echo"), "target is not enabled", "systemctl enable"),
    ("systemctl", "show", CASE.replace("echo disabled", "echo enabled"), "drbd.service is enabled",
     "systemctl disable drbd.service"),
    ("systemctl", "show", CASE.replace("echo 30s", "echo 0"), "does not use the watchdog", "RuntimeWatchdogSec=30"),
    ("timedatectl", "show", "echo no", "clock is not synchronised", "timedatectl set-ntp true"),
    ("ping", "-q", 'test "$5" != -Mdo || exit 1', "packets of 9000 bytes", "ping -Mdo -s8972 10.0.0.2"),
    ("drbdadm", "-d", "echo drbdsetup-84 disk-options 10 --set-defaults", "web1: the kernel's DRBD options",
     "drbdadm adjust web1"),
])
def test_what_programs_say(program: str, verb: str, script: str, words: str, command: str, patient: Patient) -> None:
    patient.tells(program, verb, script)
    lines = patient.says(1, words).splitlines()
    (index,) = [index for index, line in enumerate(lines) if words in line]
    assert lines[index].startswith("! ") and command in lines[index + 1]


@pytest.mark.parametrize("script", ["echo 1: lo: mtu 65536", "echo '[{}, {\"ifname\": \"lo\", \"addr_info\": [{}]}'"])
def test_an_ip_without_json_is_not_understood(script: str, patient: Patient) -> None:
    patient.tells("ip", "-json", script)
    patient.says(112, "? ", "addresses")


def test_interfaces_without_a_name_or_an_address(patient: Patient) -> None:
    patient.ip([{}, {"ifname": "tun0", "addr_info": [{}]}, *interfaces()])
    patient.says(0)


@pytest.mark.parametrize(("program", "verb", "unknown"), [
    ("systemctl", "show", ["target", "drbd_service", "watchdog"]),
    ("timedatectl", "show", ["clock"]),
    ("ping", "-q", ["mtu_lost"]),
    ("ip", "-json", ["addresses", "mtu_lost"]),
    ("drbdadm", "dump", ["dump"]),
    ("drbdadm", "-d", ["web1", "web2"]),
])
def test_who_says_nothing_is_not_known(program: str, verb: str, unknown: list[str], patient: Patient) -> None:
    patient.tells(program, verb, "echo not found >&2; exit 127")
    done = patient.call("kc-doctor", "--json")
    assert (done.returncode, json.loads(done.stdout)["findings"]) == (112, [])
    assert sorted(json.loads(done.stdout)["unknown"]) == sorted(unknown)
    for name in unknown:
        assert f"? node1: not known: {name}\n" in patient.says(112)
    assert patient.call("kc-doctor", "-q").stdout == ""


def test_what_the_kernel_does_not_tell_is_no_new_resource(patient: Patient) -> None:
    patient.tells("drbdadm", "-d", "echo ./drbdsetup-84 new-resource web1")
    patient.says(112, "? ", "web1")


def test_no_findings_beside_unknowns_hide_a_finding(patient: Patient) -> None:
    (patient.base / "root/proc/sys/kernel/panic").unlink()
    patient.says(112, "not known: panic")
    patient.tells("timedatectl", "show", "echo no")
    assert "not known: panic" in patient.says(1, "clock")


def test_a_panic_ends_in_a_reset(patient: Patient) -> None:
    patient.put("proc/sys/kernel/panic", "0\n")
    assert "    echo kernel.panic=10 > /etc/sysctl.d/" in patient.says(1, "kernel.panic is 0")


def test_lvm_without_a_filter(patient: Patient) -> None:
    """A node without LVM needs none; the command is that of the installation by hand."""
    program = patient.base / "bin/lvmconfig"
    program.write_text("#!/bin/sh\nprintf '%s\\n' 'global_filter=[\"a|.*|\"]' 'filter=[\"a|.*|\"]' use_devicesfile=0\n")
    program.chmod(0o755)
    patient.says(0)
    patient.put("usr/sbin/lvmconfig", "")
    said = patient.says(1, "no filter keeps node1's LVM out of the guests' disks")
    assert next(line for line in said.splitlines() if "global_filter" in line) in BY_HAND
    program.write_text("#!/bin/sh\nexit 4\n")
    patient.says(112, "? node1: not known: lvm")


def test_who_is_told(patient: Patient) -> None:
    """What run-parts(8) does not run tells nobody, as a program that ends in .sh, or what dpkg left."""
    (patient.base / "root/usr/sbin/sendmail").unlink()
    patient.says(1, "notifications cannot be sent")
    folder = patient.etc / "notify.d"
    folder.mkdir()
    for name in ("mail", "mail.dpkg-old", "webhook.sh", "webhook"):
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o644 if name == "webhook" else 0o755)
    patient.says(1, "notifications cannot be sent")
    (folder / "webhook").chmod(0o755)
    patient.says(0)


def test_no_watchdog_is_no_finding(patient: Patient) -> None:
    (patient.base / "root/dev/watchdog0").unlink()
    patient.tells("systemctl", "show", CASE.replace("echo 30s", "echo 0"))
    patient.says(0)


def test_a_watchdog_that_nobody_wants_is_no_finding(patient: Patient) -> None:
    """As kisscluster_watchdog: 0 of the inventory says it."""
    patient.tells("systemctl", "show", CASE.replace("echo 30s", "echo 0"))
    for line, status in (("off", 1), ("0", 0), ("30", 1)):
        patient.put("etc/systemd/system.conf.d/kisscluster.conf", f"# Written\n[Manager]\nRuntimeWatchdogSec={line}\n")
        patient.says(status, *["systemd does not use the watchdog"] * status)


@pytest.mark.parametrize("version", ["version: 9.2.0 (api:2)", None])
def test_another_drbd(version: str | None, patient: Patient) -> None:
    proc = patient.base / "proc"
    proc.write_text(proc.read_text().replace("version: 8.4.11", version)) if version else proc.unlink()
    assert "refuses" not in patient.says(1, "the kernel's own DRBD 8.4 is not loaded")
    assert "drbdadm dump" not in patient.called()       # it would be another drbdadm, with a language of its own


def test_secret(patient: Patient) -> None:
    secret = patient.etc / "secret"
    secret.chmod(0o644)
    patient.says(1, "mode 0644: expected 0600")
    secret.chmod(0o600)
    secret.write_text("short")
    patient.says(1, "expected at least 32")
    secret.unlink()
    get = f"ssh node2 'test -e {secret} || kc-keygen -q' && scp -p node2:{secret} {secret}"
    assert get in patient.says(1, "not found: expected the shared key")
    secret.mkdir()
    patient.says(112, "? ", "secret")


def test_a_secret_that_others_may_read_is_only_hidden(patient: Patient) -> None:
    (patient.etc / "secret").chmod(0o640)
    said = patient.says(1, "mode 0640")
    assert f"    chmod 0600 {patient.etc}/secret\n" in said and "scp" not in said


def compared(patient: Patient, command: str) -> list[str]:
    """What it shows of this node alone. Without -n ssh would take a part of what is compared."""
    ssh = '#!/bin/sh\n[ "$1" = -n ] && sh -c "$3" | sed "s/= 65/= 64/"\n'
    patient.put("ssh/ssh", ssh)
    (patient.base / "root/ssh/ssh").chmod(0o755)
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=False,
                          env={"PATH": f"{patient.base}/root/ssh:/usr/bin:/bin"})
    return [line for line in done.stdout.splitlines() if line.startswith("<")]


def test_configuration_of_the_peer(patient: Patient) -> None:
    patient.edit("vm/web1.conf", "64", "65", same=False)
    said = patient.says(1, "pair: the nodes' configuration differs")
    assert compared(patient, next(line for line in said.splitlines() if "diff <(" in line)) == ["< memory = 65"]
    patient.facts({"peer/local/config": None})
    patient.says(112, "? ", "same")
    patient.facts({"peer/local/config": patient.digest()})
    patient.says(0)
    patient.links(DEAD.replace("trace=down", "trace=up"))
    patient.says(112, "? ", "same")


def test_files_of_vms(patient: Patient) -> None:
    (patient.etc / "vm/bad.conf").write_text("node = node1\n")
    patient.facts({"peer/local/config": patient.digest()})
    patient.says(1, "configuration: ", "bad.conf", "memory")


def test_what_may_have_been_cut_off(patient: Patient) -> None:
    """An old file's comment stays one; of a value that may have a # nothing goes without a word."""
    patient.edit("kisscluster.conf", "cluster = demo", "cluster = demo # ours\nbackup = /srv/back#up")
    said = patient.says(1, "kisscluster.conf: key backup, value '/srv/back': '#up' is taken for a comment", "quote")
    assert "key cluster" not in said


def test_a_firewall_that_drops_pings_tells_nothing_of_the_mtu(patient: Patient) -> None:
    patient.tells("ping", "-q", "exit 1")
    patient.says(112, "? node1: not known: mtu_lost")


def test_memory(patient: Patient) -> None:
    patient.edit("vm/web2.conf", "64", "1000")
    patient.says(1, "pair: node1 cannot hold all guests")
    patient.facts({"local/stopped/web2": "yes 1"})
    patient.says(0)


def test_networks(patient: Patient) -> None:
    patient.ip(interfaces()[:2])
    patient.says(1, "no interface has the address 10.0.0.1")
    patient.ip(interfaces()[2:])
    patient.says(1, "no interface has the address 192.0.2.11")


def test_a_firewall_that_hurts(patient: Patient) -> None:
    """Guests only where bridged packets have to pass it."""
    rules = BIN.parent / "tests/samples/firewall"
    patient.tells("nft", "--stateless", f"cat {rules}/docker.nft")
    patient.put("proc/sys/net/bridge/bridge-nf-call-iptables", "0\n")
    patient.says(0)
    patient.put("proc/sys/net/bridge/bridge-nf-call-iptables", "1\n")
    said = patient.says(1, "node1: node1's firewall cuts the guests on br0 off from the LAN")
    assert "'net.bridge.bridge-nf-call-%s=0\\n'" in said
    patient.put("etc/drbd.d/web1.res", "on node1 { address ipv4 10.0.0.1:7790; }\n")
    patient.tells("nft", "--stateless", f"cat {rules}/ufw.nft")
    said = patient.says(1, "node1's firewall keeps node2 out: TCP port 7790 is closed")
    assert "    ufw allow from 10.0.0.2\n" in said
    patient.tells("nft", "--stateless", "exit 1")
    patient.says(112, "? node1: not known: firewall")


def test_a_storage_address_that_goes_with_the_carrier(patient: Patient) -> None:
    """systemd-networkd's default; a drop-in is as good as the file."""
    patient.put("sys/class/net/enp3s0/ifindex", "3\n")
    file, more = "/etc/systemd/network/a.network", "/etc/systemd/network/a.network.d/b.conf"
    patient.put(file[1:], "[Network]\nAddress=10.0.0.1/24\nIgnoreCarrierLoss=10s\n")
    patient.put(more[1:], "[Network]\nDNS=192.0.2.1\n")
    patient.put("run/systemd/netif/links/3", f'NETWORK_FILE={file}\nNETWORK_FILE_DROPINS="{more}"\n')
    said = patient.says(1, "node1: enp3s0 loses its address when the storage cable is pulled")
    assert "    editor /etc/systemd/network/a.network && networkctl reload\n" in said
    patient.put(more[1:], "[Network]\nIgnoreCarrierLoss=yes\n")
    patient.says(1, "node1: enp3s0 gets no address at a boot without the storage cable")
    patient.put(more[1:], "[Network]\nIgnoreCarrierLoss=yes\nConfigureWithoutCarrier=yes\n")
    patient.says(0)
    patient.put(file[1:], "[Network]\nAddress=10.0.0.1/24\nConfigureWithoutCarrier=yes\n")
    patient.put(more[1:], "")
    patient.says(0)


@pytest.mark.parametrize(("state", "settings", "words", "command"), [
    ("10 (unmanaged)", "", "", ""),
    ("100 (connected)", "ignore-carrier=yes", "", ""),
    ("100 (connected)", "ignore-carrier=no", "enp3s0 loses its address when the", "ignore-carrier=yes"),
    ("100 (connected (externally))", "", "may take the address of enp3s0 away", "unmanaged-devices+=interface-name:%s"),
])
def test_networkmanager(state: str, settings: str, words: str, command: str, patient: Patient) -> None:
    patient.put("run/NetworkManager/no-stub-resolv.conf", "")
    for name, text in (("nmcli", state), ("NetworkManager", f"[device-storage]\n{settings}")):
        (patient.base / "bin" / name).write_text(f"#!/bin/sh\necho '{text}'\n")
        (patient.base / "bin" / name).chmod(0o755)
    assert command in patient.says(int(bool(words)), *filter(None, [words]))


def test_guests_of_libvirt(patient: Patient) -> None:
    """Beside the pair's: what harms nobody is not told."""
    shop = "<domain><memory unit='KiB'>{}</memory><devices><disk><source dev='{}' index='1'/></disk></devices></domain>"
    patient.put("etc/libvirt/qemu/shop.xml", shop.format(1048576, "/dev/vg0/shop"))
    patient.put("run/libvirt/qemu/shop.xml", f"<domstatus>{shop.format(65536, '/dev/vg0/shop')}</domstatus>")
    patient.says(0)
    patient.put("run/libvirt/qemu/shop.xml", f"<domstatus>{shop.format(1048576, '/dev/vg0/shop')}</domstatus>")
    assert "virsh list" in patient.says(1, "libvirt's guests take 1024 MiB: beside them node1 cannot hold all guests")
    (patient.base / "root/run/libvirt/qemu/shop.xml").unlink()
    link = patient.base / "by-res/web1/0"
    link.unlink()
    link.symlink_to("/dev/drbd11")
    for disk in ("/dev/vg0/web1", "/dev/drbd11"):
        patient.put("etc/libvirt/qemu/shop.xml", shop.format(1048576, disk))
        assert "virsh undefine --keep-nvram shop" in patient.says(1, "libvirt's guest shop has the disk of web1")


def test_a_file_server_that_hangs_holds_nobody_up(patient: Patient, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever looks at a disk on it waits as long; none of the pair's lies there."""
    sources = "<source file='/srv/nfs/shop.img'/><source dev='/dev/vg0/shop'/>"
    patient.put("etc/libvirt/qemu/shop.xml", f"<domain>{sources}</domain>")
    looked = list[str]()
    monkeypatch.setenv("KC_ROOT", str(patient.base / "root"))
    monkeypatch.setattr(os.path, "realpath", looked.append)
    others()
    assert looked == ["/dev/vg0/shop"]


def test_the_rules_of_the_old_iptables(patient: Patient) -> None:
    """Which nft does not list: as iptables-restore-translate says them."""
    patient.put("proc/sys/net/bridge/bridge-nf-call-iptables", "1\n")
    patient.put("proc/net/ip_tables_names", "filter\n")
    programs = {"iptables-legacy-save": "exit 0", "iptables-restore-translate": f"cat {patient.base}/old"}
    for name, script in programs.items():
        (patient.base / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (patient.base / "bin" / name).chmod(0o755)
    old, jump = patient.base / "old", "add chain ip filter DOCKER\nadd rule ip filter FORWARD counter jump DOCKER\n"
    rules = "add table ip filter\nadd chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }\n"
    old.write_text(rules + jump)
    patient.says(1, "node1's firewall cuts the guests on br0 off from the LAN")
    old.write_text(rules + 'add rule ip filter FORWARD iifname "br0" counter accept\n')
    patient.says(0)
    (patient.base / "bin/iptables-restore-translate").write_text("#!/bin/sh\nexit 1\n")
    patient.says(112, "? node1: not known: firewall")


def test_fence_command(patient: Patient) -> None:
    fence = patient.base / "fence_it"
    fence.write_text("#!/bin/sh\n")
    patient.edit("kisscluster.conf", 'fence = ""', f'fence = "A=b {fence} -n 1"')
    patient.says(1, "only one of the nodes has a fence command")
    patient.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    assert f"editor {patient.etc}/kisscluster.conf" in patient.says(1, f"{fence} is not there, or cannot be run")
    fence.chmod(0o755)
    patient.says(0)


@pytest.mark.parametrize("command", ["set -e; off", ". /etc/off", "cd / && off", "while off; do :; done", "exec off",
                                     "if off; then :; fi", "command -v off", "true"])
def test_a_fence_command_begins_as_the_shell_likes(command: str, patient: Patient) -> None:
    patient.put("etc/off", "")
    patient.edit("kisscluster.conf", 'fence = ""', f'fence = "{command}"')
    patient.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    patient.says(0)
    patient.edit("kisscluster.conf", f'fence = "{command}"', 'fence = "of 1"')
    patient.says(1, "node1: node2's fence command would fail: of is not there, or cannot be run")


def test_a_fence_command_that_can_prove_nothing(patient: Patient) -> None:
    """It is read, never run: this one would leave a file."""
    text = f"A=b; touch {patient.base}/switched; ipmitool -f /etc/kisscluster/board power off"
    patient.edit("kisscluster.conf", 'fence = ""', f'fence = "{text}"')
    patient.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    (patient.base / "bin/ipmitool").symlink_to("/bin/true")
    assert "scp -p node2:/etc/kisscluster/board" in patient.says(1, "needs /etc/kisscluster/board, which is not there")
    patient.put("etc/kisscluster/board", "geheim")
    patient.says(0)
    patient.edit("kisscluster.conf", text, f"{text} |")
    patient.says(1, "node2's fence command would fail: the shell does not understand it")
    assert not (patient.base / "switched").exists()


def test_disks(patient: Patient) -> None:
    patient.dump(dump().replace("fencing resource-and-stonith", "fencing dont-care", 1))
    said = patient.says(1, "web1: DRBD's disk fencing is dont-care: expected resource-and-stonith")
    assert "editor /etc/drbd.d/web1.res && drbdadm adjust web1" in said and "web2" not in said
    patient.dump(dump().partition("resource web2")[0])
    patient.says(1, "web2: there is no DRBD resource of that name")
    patient.dump(dump())
    (patient.base / "by-res/web2/0").unlink()
    assert "drbdadm adjust web2" in patient.says(1, "web2: its DRBD resource is not up")


def test_a_handler_that_would_end_the_node(patient: Patient) -> None:
    """As Debian's global_common.conf had it for years."""
    reboot = 'pri-on-incon-degr "notify.sh; echo b > /proc/sysrq-trigger ; reboot -f"; split-brain "mail.sh";'
    patient.dump(f"common {{ handlers {{ {reboot} }} }}\n{dump()}")
    said = patient.says(1, "! node1: DRBD's handler pri-on-incon-degr would stop", "/etc/drbd.d/global_common.conf")
    assert "split-brain" not in said
    patient.dump(dump().replace("handlers {", 'handlers { pri-lost-after-sb "halt -f";', 1))
    patient.says(1, "web1: DRBD's handler pri-lost-after-sb would stop", "/etc/drbd.d/web1.res")


def test_two_primaries_while_it_moves_are_no_finding(patient: Patient) -> None:
    patient.tells("drbdadm", "-d", "test $3 = web2 || echo drbdsetup-84 net-options --set-defaults")
    patient.says(1, "web1: the kernel's DRBD options")
    patient.facts({"local/outgoing/web1": "go"})
    patient.says(0)


@pytest.mark.parametrize(("said", "words", "command"), [
    ("root@10.0.0.2: Permission denied (publickey).", "type on node2",
     "Match Address %s\\n    PermitRootLogin prohibit-password\\n' 192.0.2.11,10.0.0.1 > /etc/ssh/sshd_config.d/"),
    ("ssh: connect to host 10.0.0.2 port 22: Connection refused", "`Host node2 192.0.2.12 10.0.0.2` and `Port NUMBER`",
     "ssh -v root@10.0.0.2 true"),
    ("Host key verification failed.", "ssh as root to node2 fails", "do ssh root@$address true"),
])
def test_ssh_that_is_not_let_in(said: str, words: str, command: str, patient: Patient) -> None:
    """A restore needs it, years later."""
    patient.ssh(f"echo '{said}' >&2; exit 255")
    lines = patient.says(1, "node1: ssh as root to node2 fails", said, words).splitlines()
    assert command in lines[1]
    patient.ssh("echo Welcome; echo Welcome >&2; exec sh -c \"$line\"")
    patient.says(0)


def test_without_a_heartbeat_the_peer_is_not_known(patient: Patient) -> None:
    """What the files said last is nothing to ping by."""
    patient.tells("ping", "-q", "exit 1")
    (patient.run / "alive").write_text("1.0\n")
    done = subprocess.run(patient.argv("kc-doctor", "--json"), env=patient.environment(), capture_output=True)
    expected = {"findings": [], "unknown": ["same", "mtu_lost", "ssh"], "emptying": ANY}
    assert (done.returncode, json.loads(done.stdout)) == (112, expected)


def test_without_the_storage_cable_no_packet_is_sent(patient: Patient) -> None:
    patient.tells("ping", "-q", "exit 1")
    patient.links(HEALTHY.replace("storage=up", "storage=down"))
    patient.says(112, "? ", "mtu_lost")


def test_what_is_not_connected_has_no_other_options(patient: Patient) -> None:
    patient.tells("drbdadm", "-d", "echo drbdsetup-84 connect web1 ipv4:10.0.0.1:7790 --ping-int=1")
    patient.says(0)

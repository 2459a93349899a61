"""What an ordinary user and a guest's QEMU can open or connect to, while root works with the data of the guest mail."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit
from tests.cli.printing_guest import printing_disk
from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.container.preparation import STORE, set_up_ssh
from tests.lab import container_root, reach, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, PRODUCTION, STORAGE, VMS

pytestmark = pytest.mark.hours

GUEST = {"DRBD's resources", "its disks", "its folder"}
EXPECTED = {
    "nobody": {"DRBD's resources", "settings", "status", "ssh", "ssh of node2's storage"},
    "web1": GUEST,
    "web2": GUEST,
    "kc-prove": GUEST | {"settings", "status"},
    "mail": GUEST | {"ssh of node2's storage", "migration to node2"},  # judged while it migrates
}

MARK = "only-for-root"
# The names in these lists. {own} is the guest's name
KINDS = {
    "DRBD's resources": r"reads text /etc/drbd\.d/\w+\.res",
    "settings": r"reads text /etc/kisscluster/(kisscluster\.conf|vm/.*|notify\.d/.*|definitions/.*\.yml)",
    "status": r"reads text /(run|var/lib)/kisscluster/(?!vm/|console/|box/|screen/|scratch/|definitions\.git/).*",
    "migration to node2": r"connects 10\.0\.0\.2:160\d\d",
    "ssh of node2's storage": r"connects 10\.0\.0\.2:22",
    "ssh": r"connects [\d.]+:22",
    "its disks": r"writes ({disks}|/var/lib/kisscluster/scratch/{own}\.[^/]+/.*)",
    "its folder": r"(connects|writes) /run/kisscluster/({folder}|console)/.*",
}
# Files of Debian, and of the imitation of DRBD
SYSTEM = r"reads text /((run/(systemd|mount|motd)|var/lib/systemd|etc/lvm).*|var/lib/lab-disks/.*\.(meta|new))"
WAIT = "touch /root/held; while test -e /root/held; do sleep 0.1; done"
# Holds its caller, after the subcommand that /root/hold names has succeeded
QEMU_IMG = f"""#!/bin/sh
/usr/bin/qemu-img "$@" || exit
case "$*" in $(cat /root/hold)) : > /root/hold; {WAIT};; esac
"""
STALL = """nft 'add table ip stall; add chain ip stall in { type filter hook input priority 0; };
    add rule ip stall in tcp dport 16000-31999 meta length > 200 drop'"""


def kinds(user: str, disks: list[str], lines: list[str]) -> set[str]:
    """A line of no known kind stands for itself."""
    folder = "box" if user == "kc-prove" else f"vm/{user}"
    known = {name: pattern.format(own=user, folder=folder, disks="|".join(disks)) for name, pattern in KINDS.items()}
    return {next((name for name, pattern in known.items() if re.fullmatch(pattern, line)), line)
            for line in lines if not re.fullmatch(SYSTEM, line)}


class Judge:
    def __init__(self, pair: ContainerPair) -> None:
        self.pair = pair
        self.wrong: dict[str, list[str]] = {}  # each difference from the lists, with when and for whom

    def until(self, command: str, node: str = "node1") -> None:
        self.pair.wait(lambda: not self.pair.run(node, command, check=False).returncode, 120, command)

    def listening(self) -> Iterator[str]:
        for node in NODES:
            for line in self.pair.run(node, "ss -Hltn").stdout.splitlines():
                host, _, port = line.split()[3].rpartition(":")
                own = (STORAGE[node], PRODUCTION[node], "127.0.0.1")
                yield from (f"{address}:{port}" for address in own if address == host or host not in own)

    def look(self, when: str, node: str = "node1", *also: str) -> None:
        """`also`: the QEMUs to judge beside that of the node's own guest."""
        command = "systemd-run --quiet --pipe --wait python3 /root/reach.py try"
        found = json.loads(self.pair.nodes[node].run(command, 120, stdin=" ".join([MARK, *{*self.listening()}])).stdout)
        for user in ("nobody", *(name for name, vm in VMS.items() if vm.home == node), *also):
            disks = self.pair.run(node, f"realpath -m /dev/drbd/by-res/{user}/*").stdout.split()
            seen = kinds(user, disks, found[user])
            print(f"{when}: {user}: {sorted(seen)}")
            for line in sorted(seen ^ EXPECTED[user]):
                self.wrong.setdefault(line if line in seen else f"lacks {line}", []).append(f"{when}: {user}")

    def check(self) -> None:
        assert not self.wrong, "\n".join(f"{line}    ({'; '.join(by)})" for line, by in self.wrong.items())

    @contextmanager
    def running(self, command: str) -> Iterator[None]:
        """The command must outlast the block's looks, and then succeed."""
        retried = f"while {command}; status=$?; test $status = {Exit.AGAIN:d}; do sleep 1; done"
        self.pair.run("node1", f"rm -f /root/status; ({retried}; echo $status > /root/status) > /root/output 2>&1 &")
        yield
        self.until("test -s /root/status")
        assert self.pair.read("node1", "/root/status") == "0\n", self.pair.read("node1", "/root/output")

    def during(self, when: str, command: str, qemu_img: str = "") -> None:
        """Look while the command is held: by WAIT, or after a qemu-img with these arguments."""
        self.pair.write("node1", "/root/hold", qemu_img)
        with self.running(command):
            self.until("test -e /root/held -o -e /root/status")
            self.pair.run("node1", "cat /root/output; test -e /root/held")
            self.look(when)
            self.pair.run("node1", "rm /root/held")


@pytest.fixture
def judge(containers: ContainerPair) -> Judge:
    pair = containers
    pair.renew()
    pair.spoiled = True
    set_up_ssh(pair)
    for node in NODES:
        pair.write(node, "/root/reach.py", Path(reach.__file__).read_text())
        pair.run(node, f"mkdir {STORE}; chmod 600 {container_root.DISKS}/*; python3 /root/reach.py before")
        pair.write(node, "/etc/kisscluster/passwords/board", MARK)  # its folder alone must protect it
    pair.write("node1", "/usr/local/bin/qemu-img", QEMU_IMG, 0o755)
    setup.write_config(pair, DISKS, **setup.SETTINGS, hardware=7, backup=STORE, failback="manual")
    setup.start(pair)
    made = Judge(pair)
    for name, vm in VMS.items():
        made.until(f"test -S /run/kisscluster/vm/{name}/qmp", vm.home)
    return made


def test_users_and_guests_reach_nothing_of_another_guest_during_any_operation(judge: Judge) -> None:
    pair = judge.pair
    (pair.nodes["node1"].root / "root/mail.raw").write_bytes(printing_disk(f"{MARK} login: ") + MARK.encode() * 512)
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    pair.write("node1", f"{DEFINITIONS}/vm/mail.yml", "node: node1\ndisks: [16M]\ntpm: yes\nimport: /root/mail.raw\n")
    judge.during("import", "kc-configure", "convert -n *")
    judge.until("kc-monitor mail qmp query-status")

    judge.during("backup", "kc-backup mail", "info *nbd*")
    judge.during("backup to a pipe", f"kc-backup mail - | (head -c 1M; {WAIT}; cat) > /root/mail.tar")
    with judge.running("kc-prove mail"):
        judge.until("ls /proc/[0-9]*/root/run/kisscluster/box/vm/mail/screen")
        prove = pair.run("node1", "pgrep -f 'bin/kc-prove [m]ail'").stdout
        pair.run("node1", f"kill -STOP {prove}")
        judge.look("boot test", "node1", "kc-prove")
        pair.run("node1", f"kill -CONT {prove}")

    pair.run("node1", "kc-snapshot mail", 120)
    judge.look("snapshot")
    judge.check()  # release 0.4 gets no further: it backs up no stopped guest
    pair.run("node1", "kc-vm-stop mail && kc-rollback --yes mail", 120)
    judge.during("backup of a stopped guest", "kc-backup mail", "info *nbd*")
    judge.during("restore", "kc-restore --yes mail", "convert * -tnone *")
    pair.run("node1", "kc-vm-start mail", 120)

    pair.run("node2", STALL)
    with judge.running("kc-migrate mail"):
        judge.until("ss -Htn 'sport >= 16000 and sport < 32000' | grep -q .", "node2")
        judge.look("migration, receiver", "node2")
        judge.look("migration, sender", "node1", "mail")
        pair.run("node2", "nft delete table ip stall")
        judge.check()

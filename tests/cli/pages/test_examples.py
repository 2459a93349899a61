"""Each example of the manual pages runs as it is printed, and does what its page promises."""

import re
from collections.abc import Sequence
from typing import NamedTuple

import pytest

from tests.cli.pages import scenes as s
from tests.cli.pages.shell import Shell
from tests.lint.documents import SCRIPTED, examples


class Case(NamedTuple):
    page: str  # without its section
    part: str  # picks the first example that contains it
    scenes: Sequence[s.Scene] = ()
    status: int = 0
    out: str = ".*"  # a pattern for the whole output
    err: str = ""  # a part of standard error
    calls: str = ""  # a pattern in the calls of other programs
    after: str = "true"  # a shell command that must succeed afterwards

    @property
    def script(self) -> str:
        (page,) = (name for name in SCRIPTED if name.startswith(f"{self.page}."))
        return next(example for example in examples(page) if self.part in example)


NONE = r"\A\Z"
NO_REBOOT = r"\A(?!.*reboot)"
RUNS = "vm=web1 running=node1\n"
CASES = [
    Case("kc-adjust", "ssh", out="vm=web1 adjusted=yes\n", calls="adjust web1\nssh node2 kc-adjust web1"),
    Case("kc-adjust", "create-md", [s.fails("drbdadm", "create-md")], 1, calls=r"create-md web1\Z"),
    Case("kc-backup", "/srv", [s.qemu], out=r"/\S+/srv/images/web1_\S+\n", after="test -s srv/images/*/disk0.qcow2"),
    Case("kc-backup", "/srv", [s.away], 1, "", "node2"),
    Case("kc-backup", ".part", [s.qemu], after="tar -tf web1.tar | grep -q disk1"),
    Case("kc-backup", ".part", [s.away], 1, after="test ! -e web1.tar"),
    Case("kc-backup", "--all", [s.store, s.secret, s.stopped], 1, "web2\n", after="test -d store/web1_*"),
    Case("kc-check", "", [s.fact("local/maintenance", "yes 1")], 0, "WARNING .*"),
    Case("kc-check", "", [s.down], 2, "CRITICAL .*"),
    Case("kc-compare", "", [s.comparable], out="equal\n"),
    Case("kc-compare", "", [s.away], 2, "not compared\n"),
    Case("kc-configure", "sed", [s.definitions], after="grep -q 4096 peer/etc/definitions/vm/web1.yml"),
    Case("kc-configure", "sed", [s.definitions, s.refused], 1, after="grep -q 4096 etc/definitions/vm/web1.yml"),
    Case("kc-configure", "HEAD", [s.definitions], after="grep -q 64 peer/etc/definitions/vm/web1.yml"),
    Case("kc-console", "ssh", calls="ssh -t node1 kc-console web1"),
    Case("kc-console", "sleep", [s.console, s.patient_sleep], after="grep -q login: console.log"),
    Case("kc-demote", "", [s.stub("fuser"), s.fails("drbdadm", "secondary", 11)], calls="fuser -v .*/web1/0"),
    Case("kc-doctor", "ssh", [s.doctor], out="ok\n"),
    Case("kc-doctor", "restarted", [s.doctor]),
    Case("kc-doctor", "restarted", [s.doctor, s.fact("local/unmovable/web1", "it has a USB device")], 1),
    Case("kc-drill", "-n", out="The drill will:.*migrate web1.*"),
    Case("kc-drill", "--wait", [s.fact("drill.outcome", "0 it passed")], out="passed=yes .*"),
    Case("kc-drill", "--wait", [s.fact("drill.outcome", "0 it passed"), s.fails("ssh", "node2", 107)], 107, ""),
    Case("kc-failover", "--dry-run", [s.peer_dead], 0, ".*kc-vm@web2.*", "start web2: it belongs here", NONE),
    Case("kc-failover", "sed", [s.peer_dead], out="web2\n", calls=NONE),
    Case("kc-failover", "--json", [s.down], out="start:web1\n", calls="kc-vm@web1"),
    Case("kc-fence", "--confirm", [s.peer_dead], out="peer=node2 proven=yes\n"),
    Case("kc-fence", "talk", [s.bad_fence], 1, ".*wrong password\n"),
    Case("kc-fence-peer", "", [s.frozen], out="yes\n"),
    Case("kc-fence-peer", "", [s.yielded], out="no\n"),
    Case("kc-heartbeat", "restart", [s.secret], calls="restart kc-heartbeat"),
    Case("kc-heartbeat", "restart", [], 78, calls=NONE),
    Case("kc-heartbeat", "grep"),
    Case("kc-heartbeat", "grep", [s.peer_dead], 1),
    Case("kc-import", "", [s.foreign_guest], after="grep -q '^node: node1' web-01.yml"),
    Case("kc-import", "", [], 78, after="! ls -a | grep yml"),
    Case("kc-keygen", "", [s.stub("scp")], calls="scp -p .*/secret node2:", after="test -s etc/secret"),
    Case("kc-list", "--here", out="web1\n"),
    Case("kc-list", "address", [s.agent], out="192.0.2.50\n"),
    Case("kc-list", "address", [], 1, ""),
    Case("kc-log", "web1", [s.journal], out="2026-12-21 12:12:25 node1 the node boots\n.* web1: .*"),
    Case("kc-log", "today", [s.peer_accepts_commands], out="0\n"),
    Case("kc-log", "today", [], 4, ""),
    Case("kc-maintenance", "", [s.fails("systemctl", "restart")], 1, "maintenance=on\nmaintenance=off\n"),
    Case("kc-metrics", "grep", out='kisscluster_guest_running{guest="web1"} 1\n'),
    Case("kc-metrics", "jq"),
    Case("kc-metrics", "jq", [s.frozen], 1),
    Case("kc-migrate", "reboot", calls="systemctl reboot"),
    Case("kc-migrate", "reboot", [s.stuck("web1")], 1, "", "the link broke", NO_REBOOT),
    Case("kc-migrate", "away", [s.visitors, s.stuck("web2")], 1, "vm=web2 running=node1\nvm=web3 running=node2\n"),
    Case("kc-monitor", "query-status", [s.qemu], out="running\n"),
    Case("kc-monitor", "sendkey", [s.qemu], out='""\n'),
    Case("kc-monitor", "set_link", [s.monitor]),
    Case("kc-monitor", "screendump", [s.screen], after="head -c 2 run/vm/web1/screen.ppm | grep -q P6"),
    Case("kc-monitor", "install", [s.own_user], after="stat -c %u:%a srv/dump | grep -qx 60042:700"),
    Case("kc-night", "-n", [s.full_store], out=".*kc-backup --nightly .* web1\n"),
    Case("kc-night", "grep", [s.full_store], out=r"done=.*/web1:\d+ no backup: .*No space left on device\n"),
    Case("kc-notify", "", [s.hooks], out="done=logbook failed=''\n", after="grep -q '^test: .' srv/alarms.log"),
    Case("kc-outdate", "", [s.yielded], out=".*outdate web1.*", calls=NONE),
    Case("kc-power", "", [s.ups("OL")], out="power=mains action=nothing .*"),
    Case("kc-power", "jq", [s.ups("OL")]),
    Case("kc-power", "jq", [s.ups("OB")], 1),
    Case("kc-promote", "-n", [s.down], out=".*primary web1\n", calls=NONE),
    Case("kc-promote", "-n", [s.away], 1, err="kc-promote: web1: "),
    Case("kc-promote", "cp", [s.store], calls="primary web1.*secondary web1", after="cmp drbd11 srv/images/web1.raw"),
    Case("kc-prove", "", [s.bootable], out="it boots\n"),
    Case("kc-prove", "", [s.damaged], 1, "it does not boot\n"),
    Case("kc-prove", "", [], 2, "not tested\n"),
    Case("kc-quorum", "trace=down", out="decision=all .*"),
    Case("kc-quorum", "ping=down", out="decision=home .*no node takes over.*"),
    Case("kc-rehearse", "", [], 1, "ready='' unready=web1\n", "br0"),
    Case("kc-resolve", "", [s.split_brain], 1, ".*kc-resolve web1 --keep node1.*"),
    Case("kc-resolve", "--keep", [s.split_brain, s.peer_accepts_commands, s.drbd_connects],
         out="kept=node1 vms='web1 web2'\n"),
    Case("kc-restore", "", [s.two_backups], out="vm=web1 running=no\n", after="grep -q 2nd by-res/web1/0"),
    Case("kc-restore", "--disk", [s.two_backups], after="grep -q 2nd by-res/web1/0"),
    Case("kc-restore", "oldest", [s.two_backups], after="grep -q 1st by-res/web3/0 && grep -q lost by-res/web1/0"),
    Case("kc-rollback", "", [s.snapshot], out=f"vm=web1 back_to=.*\n{RUNS}"),
    Case("kc-snapshot", "", [s.qemu], out=".*snapshot=no\n"),
    Case("kc-snapshot", "", [s.qemu, s.fails("ssh", "web1")], 1, f".*back_to=.*{RUNS}"),
    Case("kc-standby", "reboot", calls="systemctl reboot", after="test -e run/peer/local/running/web1"),
    Case("kc-standby", "reboot", [s.unconfigured], 78, calls=NO_REBOOT),
    Case("kc-standby", "status", [s.fact("local/standby", "yes 1")], out="standby=off\n"),
    Case("kc-status", "problems", [s.down], out="web1: .*"),
    Case("kc-status", "problems", [s.unconfigured], 2, ""),
    Case("kc-status", "until"),
    Case("kc-status", "backup", [s.stopped], out="web2\n"),
    Case("kc-vm-start", "stopped", [s.stopped, s.starts], out=RUNS),
    Case("kc-vm-start", "stopped", [s.stopped, s.fails("systemctl", "start")], 123),
    Case("kc-vm-start", "ssh", [s.stopped, s.starts], calls="start kc-vm@web1.*ssh web1 true"),
    Case("kc-vm-start", "--direct", out="[^\n]*qemu-system-x86_64 [^\n]*\n"),
    Case("kc-vm-stop", "", [s.starts], out=f"vm=web1 running=no\n{RUNS}"),
    Case("kisscluster", "75", out="vm=web1 running=node2\n"),
    Case("kisscluster", "75", [s.peer_dead, s.stub("sleep")], 75, calls=r"\Asleep 10\nsleep 10\Z"),
    Case("kisscluster-state", "links", out="storage=up .*"),
    Case("kisscluster-state", "pending", [s.fact("pending/web1", "no memory")], out=".*/web1:no memory\n"),
]


def test_every_example_has_a_case() -> None:
    assert {example for page in SCRIPTED for example in examples(page)} == {case.script for case in CASES}


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.page}:{case.part}:{case.status}")
def test_example(shell: Shell, case: Case) -> None:
    """With set -e, as in most scripts."""
    for scene in case.scenes:
        scene(shell)
    done = shell.run(f"set -e\n{case.script}")
    assert done.status == case.status and case.err in done.err, "\n".join(map(str, done))
    assert re.fullmatch(case.out, done.out, re.S), done.out + done.err
    assert re.search(case.calls, done.calls, re.S), done.calls
    assert shell.run(case.after).status == 0

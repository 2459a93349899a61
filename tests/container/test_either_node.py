"""An administrator who is logged in to node1 looks after a guest of node2."""

import json
import os
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from kisscluster.base.state_names import Lock
from tests.cli.terminal import Terminal, on_terminal
from tests.container.conftest import healthy, ready, runs
from tests.container.preparation import STORE, set_up_ssh
from tests.lab import package, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), ["sudo", "fish"])) as made:
        setup.write_config(made, DISKS, **setup.SETTINGS, backup=STORE)
        for node in NODES:
            made.run(node, f"mkdir -p {STORE}")
        set_up_ssh(made)
        setup.start(made)
        made.wait(lambda: healthy(made), 60, "the pair is healthy")
        yield made


@pytest.fixture
def prompt(pair: ContainerPair) -> Iterator[Terminal]:
    with on_terminal(pair.nodes["node1"].login_shell(), os.environ) as terminal:
        terminal.expect("# ")
        yield terminal


def typed(prompt: Terminal, line: str, status: int = 0, question: str = "", keys: str = "yes\n") -> str:
    prompt.enter(line)
    if question:
        prompt.expect(question)
        prompt.type(keys)
    assert prompt.status() == status, prompt.read()
    return prompt.read()


def wait_for(pair: ContainerPair, test: str) -> None:
    pair.wait(lambda: not pair.run("node1", test, check=False).returncode, 90, test)


def back_up(pair: ContainerPair, prompt: Terminal) -> None:
    backup = typed(prompt, "kc-backup web2").partition("backup=")[2].split()[0]
    pair.run("node2", f"test -s {backup}/disk0.qcow2")


def test_guest_of_the_peer_is_managed_from_this_node(pair: ContainerPair, prompt: Terminal) -> None:
    pair.write("node1", "/root/job", "#!/bin/bash\nexec kc-backup web2\n", 0o755)
    for line in ("/root/job", "sudo -E /root/job", "sudo -E kc-backup web2", "ssh -t 10.0.0.1 kc-backup web2"):
        assert "web2 runs on node2: ssh -t node2 kc-backup web2" in typed(prompt, line, 1)
    back_up(pair, prompt)

    typed(prompt, "kc-snapshot web2")
    assert "interrupted" in typed(prompt, "bash -c 'trap : INT; kc-rollback --anywhere web2; exit $?'", 130,
                                  "Type yes", "\x03")
    assert "back_to=" in typed(prompt, "kc-rollback web2", question="Type yes")
    pair.wait(lambda: runs(pair, "web2", "node2") and ready(pair), 60, "web2 runs again")

    pair.collector.listen("web2", False)
    assert "detached" in typed(prompt, "kc-console web2", question=r"(?s)attached.*\.{60}", keys="\x1d")
    pair.collector.listen("web2", True)

    def crash() -> bool:
        pair.run("node2", "systemctl kill --kill-whom=main --signal=KILL kc-vm@web2", check=False)
        return not pair.run("node1", "test -e /run/kisscluster/peer/local/failed/web2", check=False).returncode

    pair.wait(crash, 60, "web2 has failed too often")
    assert "continuing on node2" in typed(prompt, "kc-vm-start web2")
    pair.wait(lambda: runs(pair, "web2", "node2") and ready(pair), 60, "web2 runs again")

    assert "or add --to node1" in typed(prompt, "kc-migrate web2", 1)
    assert "running=node1" in typed(prompt, "kc-migrate web2 --to node1")
    pair.wait(lambda: runs(pair, "web2", "node1"), 30, "web2 writes on node1")


def test_backup_reaches_the_peer_on_either_network_or_fails_soon(pair: ContainerPair, prompt: Terminal) -> None:
    def fails_soon(status: int) -> str:
        begun = time.monotonic()
        output = typed(prompt, "kc-backup web2", status)
        assert time.monotonic() - begun < 10
        return output

    back_up(pair, prompt)
    assert json.loads(pair.run("node1", "kc-backup --anywhere --json web2", 120).stdout)["vm"] == "web2"

    # The peer's command has no terminal here, and waits for a lock.
    lock = f"/run/kisscluster/{Lock.VERIFY}"
    pair.run("node2", f"systemd-run flock {lock} sleep 600; while flock -n {lock} true; do sleep 0.1; done")
    prompt.enter("bash -c 'trap : INT; kc-compare --anywhere --mend web2 > /dev/null; exit $?'")
    wait_for(pair, f"ssh 10.0.0.2 'ls -l /proc/$(pgrep -x kc-compare)/fd' | grep {lock}")
    prompt.type("\x03")
    assert prompt.status() == 130 and "kc-compare: interrupted" in prompt.read()

    pair.silence("node2", "storage", True)
    wait_for(pair, "grep storage=down /run/kisscluster/links")
    back_up(pair, prompt)

    pair.run("node2", "rm /root/.ssh/authorized_keys")
    assert "Permission denied" in fails_soon(69)

    pair.run("node2", "systemctl kill --signal=STOP ssh")  # like a death that the heartbeat has not noticed yet
    assert "cannot log in to node2" in fails_soon(69)

    pair.power_off("node2")
    wait_for(pair, "kc-status | grep 'node2 is dead'")
    assert re.search("web2 (ran on node2, which is silent|does not run)", fails_soon(1))


def migrations(pair: ContainerPair) -> int:
    return sum(pair.run(node, "journalctl --sync; journalctl -o cat").stdout.count("web2: to the peer while running")
               for node in NODES)


def test_destination_that_is_typed_on_both_nodes_at_once_moves_the_guest_once(pair: ContainerPair) -> None:
    for count, destination in enumerate([*NODES, *NODES], 1):
        line = f"kc-migrate web2 --to {destination}"
        with ThreadPoolExecutor() as pool:
            at_once = list(pool.map(pair.run, NODES, [line] * 2, [120] * 2))
        repeated = [pair.run(node, line, 120) for node in NODES]
        assert {done.stdout for done in at_once + repeated} == {f"vm=web2 running={destination}\n"}
        pair.wait(lambda node=destination: runs(pair, "web2", node) and ready(pair), 30, "web2 writes there")
        assert migrations(pair) == count
    done = pair.run("node1", "kc-migrate web2 --to node3", check=False)
    assert done.returncode == 2 and "expected node1 or node2" in done.stderr


def test_destination_works_through_sudo(pair: ContainerPair, prompt: Terminal) -> None:
    pair.run("node1", "useradd anna && echo 'anna ALL=NOPASSWD:SETENV: ALL' > /etc/sudoers.d/anna")
    for destination in ("node1", "node1", "node2", "node2"):
        line = f"runuser -u anna -- sudo -E kc-migrate web2 --to {destination}"
        assert f"running={destination}" in typed(prompt, line)
        pair.wait(lambda node=destination: runs(pair, "web2", node), 30, "web2 writes there")
    assert migrations(pair) == 2


def test_commands_reach_a_peer_whose_root_has_fish(pair: ContainerPair, prompt: Terminal) -> None:
    pair.run("node2", "usermod --shell /usr/bin/fish root")
    back_up(pair, prompt)
    assert re.search(rf"node2 +web2: backed up to {STORE}/web2_", pair.run("node1", "kc-log web2", 60).stdout)
    pair.run("node1", "kc-snapshot --anywhere web2", 60)
    wait_for(pair, "kc-status | grep 'web2 .*snapshot on node2'")
    assert "vm=web2" in pair.run("node1", "kc-restore --yes web2", 300).stdout

"""kc-fence proves that the peer is off, by the fence command or by the administrator's confirmation."""

import fcntl
import os
import subprocess
import time

import pytest

from tests.cli.fencing import configure, silence_peer
from tests.cli.node import DEAD, HEALTHY, ISOLATED, FakeNode, status, until, within

PASSWORD = "geheim"


@pytest.fixture(autouse=True)
def guest_that_waits_for_the_proof(node: FakeNode) -> None:
    node.facts({"even/web2": ""})


def test_peer_is_fenced_without_a_waiting_guest_only_if_the_administrator_types_the_command(node: FakeNode) -> None:
    configure(node, f"touch {node.base}/fenced")
    node.links(DEAD)
    (node.run / "even/web2").unlink()
    done = node.call("kc-fence")
    assert done.returncode == 1 and "no guest could continue" in done.stderr and not (node.base / "fenced").exists()
    assert node.call("kc-fence", SYSTEMD_EXEC_PID="").returncode == 0 and (node.base / "fenced").exists()


def test_manual_fence_confirmation_does_not_wait_for_a_running_fence_command(node: FakeNode) -> None:
    node.links(DEAD)
    (node.run / "lock").mkdir()
    with (node.run / "lock/_fence").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert node.call("kc-fence").returncode == 75
        done = node.call("kc-fence", "--confirm")
    assert (done.returncode, done.stdout) == (0, "peer=node2 proven=yes\n")
    assert (node.run / "local/proven").read_text() == "ab" * 16 + "\n"
    confirmed = float((node.run / "local/confirmed").read_text())
    assert 0 <= time.clock_gettime(time.CLOCK_BOOTTIME) - confirmed < 60


@pytest.mark.parametrize("why", ["speaks", "stale"])
def test_manual_fence_confirmation_is_refused_for_a_living_peer_or_a_stale_heartbeat(node: FakeNode, why: str) -> None:
    node.links(HEALTHY if why == "speaks" else DEAD)
    if why == "stale":
        (node.run / "links").write_text("nonsense")
    assert node.call("kc-fence", "--confirm").returncode == (107 if why == "speaks" else 75)
    assert not (node.run / "local/proven").exists()


@pytest.mark.parametrize(("command", "status"), [("exit 0", 0), ("exit 3", 1), ("exit 77", 1), ("kill $$", 1),
                                                 ("sleep 3 & exit 0", 0)])
def test_peer_counts_as_off_only_if_the_fence_command_exits_with_0(node: FakeNode, command: str, status: int) -> None:
    configure(node, command)
    node.links(DEAD)
    assert node.call("kc-fence").returncode == status
    assert (node.run / "local/proven").exists() is (status == 0)


@pytest.mark.parametrize("ahead", [False, True])
def test_peer_is_not_fenced_for_a_guest_whose_copy_is_ahead(node: FakeNode, ahead: bool) -> None:
    configure(node, f"touch {node.base}/fenced")
    if ahead:
        (node.lib / "ahead").mkdir(exist_ok=True)
        (node.lib / "ahead/web2").touch()
    node.links(DEAD)
    assert node.call("kc-fence").returncode == (1 if ahead else 0)
    assert (node.base / "fenced").exists() is not ahead


@pytest.mark.parametrize(("reserve", "frozen", "fenced"), [(500, False, True), (990, False, False), (990, True, True)])
def test_peer_is_not_fenced_for_a_start_that_lacks_the_memory(node: FakeNode, reserve, frozen, fenced) -> None:
    configure(node, f"touch {node.base}/fenced")
    conf, meminfo = node.etc / "kisscluster.conf", node.base / "meminfo"
    conf.write_text(f"reserve = {reserve}\n{conf.read_text()}")
    meminfo.write_text("MemTotal: 1024000 kB\n")
    if frozen:
        node.drbd("web2", "WFConnection Primary/Unknown UpToDate/DUnknown s")
    node.links(DEAD)
    assert node.call("kc-fence", KC_MEMINFO=str(meminfo)).returncode == (0 if fenced else 1)
    assert (node.base / "fenced").exists() is fenced


@pytest.mark.parametrize(("silent", "waits", "fenced"), [(420, True, False), (901, True, True), (5, False, True)])
def test_peer_gets_the_time_of_a_boot_while_a_shutdown_waits(node: FakeNode, silent, waits, fenced) -> None:
    configure(node, f"touch {node.base}/fenced")
    node.drbd("web2", "WFConnection Primary/Unknown UpToDate/DUnknown s")
    node.facts({"local/leaving": "", "deadline/leave": "99999999" if waits else None})
    silence_peer(node, ago=silent)
    assert node.call("kc-fence").returncode == (0 if fenced else 1)
    assert (node.base / "fenced").exists() is fenced


def test_fence_command_and_its_output_appear_neither_in_the_shells_arguments_nor_in_messages(node: FakeNode) -> None:
    """Both may contain a password."""
    configure(node, f"cat /proc/$$/cmdline > {node.base}/line; echo {PASSWORD} >&2; exit 3")
    node.links(DEAD)
    shown = [node.call("kc-fence", *options) for options in ([], ["-v"], ["-n"])]
    assert [done.returncode for done in shown] == [1, 1, 0]
    assert "ended with 3; its output is in " in shown[0].stderr and '"$fence"' in shown[2].stdout
    assert not [done for done in shown if PASSWORD in done.stdout + done.stderr]
    assert "/bin/sh" in (node.base / "line").read_text() and PASSWORD not in (node.base / "line").read_text()
    assert (node.run / "lock/fence.talk").read_text() == f"{PASSWORD}\n"


@pytest.mark.parametrize(("wrong", "named"), [
    ("fence = ipmi, geheim", "key fence, value not shown"),
    ("fense = geheim", "key fense, value not shown"),
    ("fence geheim", "at line 10"),
])
def test_syntax_error_in_the_fence_line_does_not_print_its_password(node: FakeNode, wrong: str, named: str) -> None:
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace('fence = ""', wrong))
    done = node.call("kc-fence")
    assert done.returncode == 78 and named in done.stderr and PASSWORD not in done.stderr


def test_fence_command_is_killed_with_its_children_at_the_timeout(node: FakeNode) -> None:
    """A late `power off` would hit a peer that is back."""
    configure(node, f"trap '' TERM; (trap '' TERM; sleep 300) & echo $$ $! > {node.base}/pids; wait")
    node.links(DEAD)
    assert node.call("kc-fence", *within(0.5)).returncode == 1
    pids = (node.base / "pids").read_text().split()
    assert len(pids) == 2
    until(lambda: not [pid for pid in pids if status(int(pid))])


@pytest.mark.parametrize(("meanwhile", "status"), [("peer", 1), ("maintenance", 1), ("confirmed", 0)])
def test_fence_retries_stop_when_the_peer_returns_or_the_administrator_steps_in(
        node: FakeNode, meanwhile: str, status: int) -> None:
    configure(node, f"echo >> {node.base}/tries; exit 1", fence_timeout=30)
    silence_peer(node)
    with node.started("kc-fence") as process:
        until((node.base / "tries").exists)
        if meanwhile == "peer":
            node.links(HEALTHY)
        elif meanwhile == "maintenance":
            node.facts({"local/maintenance": "yes 1"})
        else:
            assert node.call("kc-fence", "--confirm").returncode == 0
        tries = (node.base / "tries").read_text()
        assert process.wait(60) == status
    assert (node.base / "tries").read_text() in (tries, tries + "\n")  # one may have just begun
    assert not (node.run / "local/unreachable").exists()


def test_peer_that_sends_a_heartbeat_during_fencing_is_not_proven_off(node: FakeNode) -> None:
    """That happens if the command names the management board of another machine."""
    configure(node, f"touch {node.base}/tried; until test -e {node.base}/back; do sleep 0.05; done")
    node.links(DEAD)
    with node.beating(), subprocess.Popen(node.argv("kc-fence"), env=node.environment(), stderr=subprocess.PIPE,
                                          text=True) as process:
        until((node.base / "tried").exists)
        node.facts({"peer/boot": "cd" * 16})
        (node.base / "back").touch()
        assert "node2 has sent a heartbeat meanwhile" in process.communicate(timeout=60)[1]
    assert process.returncode == 1 and not (node.run / "local/proven").exists()


def test_peer_with_unanswered_heartbeats_is_not_off(node: FakeNode) -> None:
    node.links(DEAD)
    assert node.call("kc-fence", "--confirm").returncode == 0
    node.links(f"{DEAD.replace('trace=down', 'trace=up')} answered=no")
    assert node.call("kc-fence", "--confirm").returncode == 107
    shown = node.call("kc-status").stdout
    assert "has returned while its fence command runs" in shown and "proven off" not in shown


def test_fence_leaves_the_decision_to_quorum_once_its_command_has_failed_for_fence_timeout_seconds(
        node: FakeNode) -> None:
    configure(node, "exit 1", fence_timeout=4)
    since = silence_peer(node)
    done = node.call("kc-fence")
    assert done.returncode == 1 and "keeps failing: node1 takes over without fencing" in done.stderr
    assert float((node.run / "local/unreachable").read_text()) == float(since)


@pytest.mark.parametrize("timeout", [None, 0])
def test_failing_fence_command_is_still_retried_after_an_hour_if_no_fence_timeout_is_set(
        node: FakeNode, timeout: float | None) -> None:
    """Each tick tries again, and only a new result is logged."""
    configure(node, f"echo >> {node.base}/tries; exit $(wc -l < {node.base}/tries)", timeout)
    silence_peer(node, ago=4000)
    (node.base / "tries").write_text("\n" * 2)
    journal = node.base / "journal"
    for tries, lines in ((3, 1), (4, 2), (4, 2)):
        (node.base / "tries").write_text("\n" * (tries - 1))
        with journal.open("a") as stream:
            stat = os.fstat(stream.fileno())
            environment = {**node.environment(), "JOURNAL_STREAM": f"{stat.st_dev}:{stat.st_ino}",
                           "JOURNAL_AS": "kc-fence kc-fence.service"}
            with node.beating():
                assert subprocess.run(node.argv("kc-fence"), env=environment, stderr=stream).returncode == 1
        assert journal.read_text().count("the fence command ended with") == lines
        assert (node.base / "tries").read_text().count("\n") == tries
    assert not (node.run / "local/unreachable").exists()
    assert "is not proven off" in node.call("kc-status").stdout


def test_fence_command_is_retried_even_if_fence_timeout_passed_before_the_first_attempt(node: FakeNode) -> None:
    """That happens if a guest is started long after the death, or with a long deadtime."""
    configure(node, f"test -e {node.base}/tried || {{ touch {node.base}/tried; exit 1; }}", fence_timeout=30)
    silence_peer(node, ago=300)
    assert node.call("kc-fence").returncode == 0


def test_fence_command_is_not_run_if_the_peer_is_alive_or_this_node_is_isolated(node: FakeNode) -> None:
    node.configure(fence=f"touch {node.base}/fenced")
    assert node.call("kc-fence").returncode == 107
    assert node.call("kc-fence", "--confirm").returncode == 107
    node.links(ISOLATED)
    assert node.call("kc-fence").returncode == 1
    assert not (node.base / "fenced").exists()
    assert node.call("kc-fence", "--confirm").returncode == 0

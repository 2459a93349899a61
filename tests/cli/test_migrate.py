"""kc-migrate: each side's part, with a QEMU that is a script of answers."""

from __future__ import annotations

import ctypes
import json
import os
import pwd
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from kisscluster.base import link_speed
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.node import DEAD, HEALTHY, FakeNode, looks_again, may_be_realtime, until

MINE, PEERS = "10.0.0.1", "10.0.0.2"  # on the storage link
CLONE_NEWNET = 0x40000000
RUNS = {"local/running/web1": ""}
BOTH = "Connected Primary/Primary UpToDate/UpToDate r"
HERE = "Connected Primary/Secondary UpToDate/UpToDate r"
THERE = "Connected Secondary/Primary UpToDate/UpToDate r"


class FakeQemu:
    """Answers QMP for web1, and is a process under its name."""

    def __init__(self, node: FakeNode, answers: Callable[[str, FakeQemu], Any]) -> None:
        self.node, self.answers, self.asked = node, answers, list[str]()
        self.quits = True
        folder = node.run / "vm/web1"
        folder.mkdir(parents=True)
        program = node.base / "kc-web1"
        program.symlink_to("/bin/sleep")
        self.process = subprocess.Popen([str(program), "60"])
        (folder / "pid").write_text(f"{self.process.pid}\n")
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.bind(str(folder / "qmp"))
        self.socket.listen(5)
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self.socket.accept()
            except OSError:
                return
            with connection, connection.makefile("rw") as stream:
                stream.write('{"QMP": {}}\n')
                stream.flush()
                for line in stream:
                    command = json.loads(line)["execute"]
                    self.asked.append(line.strip())
                    if command == "quit" and self.quits:
                        self.process.kill()
                        self.process.wait()
                    answer = {} if command == "qmp_capabilities" else self.answers(command, self)
                    reply = {"error": {"desc": str(answer)}} if isinstance(answer, Exception) else {"return": answer}
                    stream.write(json.dumps(reply) + "\n")
                    stream.flush()

    def was_asked(self, command: str, times: int = 1) -> bool:
        return [json.loads(line)["execute"] for line in self.asked].count(command) >= times

    def arguments(self, command: str) -> list[Any]:
        return [one.get("arguments") for one in map(json.loads, self.asked) if one["execute"] == command]

    def multifd(self) -> list[bool]:
        """Each setting of that capability so far."""
        capabilities = [one for given in self.arguments("migrate-set-capabilities") for one in given["capabilities"]]
        return [one["state"] for one in capabilities if one["capability"] == "multifd"]

    def close(self) -> None:
        self.socket.close()
        self.process.kill()
        self.process.wait()


@contextmanager
def qemu(node: FakeNode, answers: Callable[[str, FakeQemu], Any]) -> Iterator[FakeQemu]:
    os.chdir(node.base)
    found = FakeQemu(node, answers)
    try:
        yield found
    finally:
        found.close()


def sender(status: str) -> Callable[[str, FakeQemu], Any]:
    """A QEMU whose migration, once begun, ends so at the next question."""
    def answer(command: str, fake: FakeQemu) -> Any:
        begun = fake.was_asked("migrate")
        if command == "query-migrate":
            # it came here by a migration itself, which QEMU says, too
            return {"status": "cancelled" if fake.was_asked("migrate_cancel") else status if begun else "completed"}
        if command == "query-status":
            return {"status": "postmigrate" if begun and status == "completed" else "running"}
        return {}
    return answer


def gives_up(node: FakeNode) -> None:
    """drbdadm secondary succeeds, and the kernel says so."""
    node.answer("drbdadm", "secondary", f"sed -i 's/Primary/Secondary/' {node.base}/proc")


def moving(node: FakeNode, peer: str = "16010 ready") -> None:
    node.drbd("web1", BOTH)
    node.facts({**RUNS, "local/outgoing/web1": "go", "peer/local/incoming/web1": peer})


def settle(node: FakeNode, line: str) -> None:
    """The peer ends its part when it hears the word."""
    def peer() -> None:
        while (node.run / "local/outgoing/web1").read_text() == "go\n":
            time.sleep(0.05)
        node.drbd("web1", line)
        node.facts({"peer/local/incoming/web1": None})
    threading.Thread(target=peer, daemon=True).start()


def test_asked_by_a_person(node: FakeNode) -> None:
    node.drbd("web1", HERE)
    node.facts(dict(RUNS))
    with node.beating():
        assert node.call("kc-migrate", "--no-wait", "web1").returncode == 0
        assert node.called() == ["systemctl --no-block start kc-migrate@web1.service"]
        assert (node.run / "local/outgoing/web1").read_text() == "go\n"
        again = node.call("kc-migrate", "web1")
    assert again.returncode == 75 and "already" in again.stderr


@pytest.mark.parametrize(("facts", "line", "status"), [
    ({}, HERE, 1), ({"peer/local/running/web1": ""}, THERE, 1),
    (RUNS, "SyncSource Primary/Secondary UpToDate/Inconsistent r", 75),
    ({**RUNS, "peer/local/lan": "lost"}, HERE, 75), (RUNS, "WFConnection Primary/Unknown UpToDate/DUnknown r", 75)])
def test_refused(node: FakeNode, facts: dict[str, str | None], line: str, status: int) -> None:
    node.drbd("web1", line)
    node.facts(dict(facts))
    assert node.call("kc-migrate", "web1").returncode == status
    assert not (node.run / "local/outgoing/web1").exists() and node.called() == []


def test_sent(node: FakeNode) -> None:
    moving(node)
    settle(node, THERE)
    with qemu(node, sender("completed")) as fake, node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
        assert done.returncode == 0, done
        assert json.loads(next(line for line in fake.asked if '"migrate"' in line))["arguments"] == {
            "uri": "tcp:10.0.0.2:16010"}
        assert fake.was_asked("quit") and not fake.was_asked("cont")
        assert "pause-before-switchover" not in "".join(fake.asked)
    assert node.called() == ["drbdadm secondary web1", "drbdadm net-options --allow-two-primaries=no web1"]
    assert (node.run / "local/stopping/web1").exists() and not (node.run / "local/outgoing/web1").exists()


@pytest.mark.skipif(not may_be_realtime(), reason="needs real-time priority")
def test_io_threads_are_real_time_only_while_the_guest_is_sent(node: FakeNode) -> None:
    """The thread that answers plays an I/O thread. A process outside this QEMU must be left alone."""
    policies = []

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-iothreads":
            return [{"thread-id": number} for number in ("1", fake.process.pid, threading.get_native_id())]
        if command in ("migrate", "query-version"):
            policies.append((os.sched_getscheduler(0), os.sched_getscheduler(fake.process.pid)))
        return sender("failed")(command, fake)

    moving(node)
    settle(node, HERE)
    usual = os.sched_getscheduler(0)
    with qemu(node, answer), node.beating():
        node.call("kc-migrate", "--direct", "web1")
        with Qmp(str(node.run / "vm/web1/qmp"), 30) as qmp:
            qmp.execute("query-version")
    assert policies == [(os.SCHED_RR | os.SCHED_RESET_ON_FORK, usual), (os.SCHED_OTHER, usual)]


def test_pvscsi_gets_a_pause_before_the_last_step(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        waits = fake.was_asked("migrate") and not fake.was_asked("migrate-continue")
        return sender("pre-switchover" if waits else "completed")(command, fake)
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("disk = pvscsi\n")
    moving(node)
    settle(node, THERE)
    with qemu(node, answer) as fake, node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
        assert done.returncode == 0 and fake.was_asked("quit"), done
        assert "pause-before-switchover" in "".join(fake.asked)


def test_figures_and_reasons_that_are_none(node: FakeNode) -> None:
    """As a bug of ours they would be tried again and again, and the node never be free."""
    odd = (None, 5, {"remaining": "x", "mbps": []}, {"remaining": 1e999})
    told: list[Any] = [{"status": "active", "ram": ram} for ram in odd]
    told.append({"status": "failed", "error-desc": {"\x1b[2J": "\n"}})

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-migrate" and fake.was_asked("migrate"):
            return told.pop(0) if len(told) > 1 else told[0]
        return sender("failed")(command, fake)
    moving(node)
    settle(node, HERE)
    with qemu(node, answer), node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
    assert done.returncode == 0 and 'stays web1: QEMU reports "{' in done.stderr
    assert "\x1b" not in done.stderr + (node.run / "migration/web1").read_text()


def test_the_disk_is_demoted_while_qemu_frees_its_memory(node: FakeNode) -> None:
    """This QEMU ends only after the demotion, which DRBD refuses at first. It must not need a kill."""
    moving(node)
    settle(node, THERE)
    refuse = f"test -e {node.base}/closed || {{ touch {node.base}/closed; exit 11; }}"
    node.answer("drbdadm", "secondary", f"{refuse}; kill $(cat {node.run}/vm/web1/pid)")
    with qemu(node, sender("completed")) as fake, node.beating():
        fake.quits = False
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert fake.process.wait(60) == -15
    assert node.called()[:-1] == ["drbdadm secondary web1", "drbdadm secondary web1"]


@pytest.fixture
def large(node: FakeNode) -> Iterator[None]:
    """web1 is worth compressing, and both nodes can. The test has both storage addresses in its own network."""
    file, libc = node.etc / "vm/web1.conf", ctypes.CDLL(None)
    file.write_text(file.read_text().replace("= 64", "= 1024"))
    node.facts({"local/zstd": "1000000", "peer/local/zstd": "1000000"})
    with open("/proc/thread-self/ns/net") as usual:
        if libc.unshare(CLONE_NEWNET):
            pytest.skip("needs a network namespace")
        try:
            lines = f"link set lo up\naddress add {MINE} dev lo\naddress add {PEERS} dev lo\n"
            subprocess.run(["ip", "-batch", "-"], input=lines, text=True, check=True)
            yield
        finally:
            assert libc.setns(usual.fileno(), CLONE_NEWNET) == 0


@pytest.mark.parametrize(("report", "compressed"), [("zstd 11.00", True), ("plain 11.00", False), ("ready", False)])
@pytest.mark.usefixtures("large")
def test_the_sender_offers_compression_and_obeys(node: FakeNode, report: str, compressed: bool) -> None:
    moving(node, "16010")
    settle(node, THERE)
    offer = node.run / "local/offer/web1"
    with qemu(node, sender("completed")) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(offer.exists)
        assert link_speed.measure(MINE, int(offer.read_text()), PEERS)
        node.facts({"peer/local/incoming/web1": f"16010 {report}"})
        assert process.wait(30) == 0
        assert fake.multifd() == [compressed] and fake.was_asked("quit")
    assert not offer.exists() and not (node.run / "method/web1").exists()
    assert report == "ready" or (node.run / "link").read_text() == "0 11.00\n"


@pytest.mark.usefixtures("large")
def test_a_compressed_attempt_that_fails_is_repeated_plain(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        is_plain = fake.was_asked("migrate", 2)
        return sender("completed" if is_plain else "failed")(command, fake)
    moving(node, "16010 zstd 11.00")
    node.facts({"local/standby": "1 yes"})
    settle(node, HERE)
    offer = node.run / "local/offer/web1"
    with qemu(node, answer) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: fake.was_asked("migrate") and (node.run / "plain/web1").exists() and offer.exists())
        assert offer.read_text() == "no\n" and not (node.run / "local/missed/web1").exists()
        moving(node)
        settle(node, THERE)
        assert process.wait(30) == 0
        assert fake.multifd() == [True, False, False] and fake.was_asked("quit")
    assert not (node.run / "plain/web1").exists()


@pytest.mark.usefixtures("large")
def test_a_cancellation_that_waits_for_a_silent_peer_is_cut_off_and_not_repeated(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        hangs = command == "query-migrate" and fake.was_asked("migrate_cancel") and not fake.was_asked("yank")
        return {"status": "cancelling"} if hangs else sender("active")(command, fake)
    moving(node, "16010 zstd 11.00")
    settle(node, HERE)
    with qemu(node, answer) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: fake.was_asked("migrate"))
        process.terminate()
        assert process.wait(30) == 0
    assert (node.run / "migration/web1").read_text() == "failed: it was cancelled\n"


def test_sent_and_it_does_not_quit(node: FakeNode) -> None:
    """Killed while its unit is up, it would be started again."""
    moving(node)
    settle(node, THERE)
    node.answer("systemctl", "--no-block", f"kill -0 $(cat {node.run}/vm/web1/pid) && echo it lives >> {node.log}")
    with qemu(node, sender("completed")) as fake, node.beating():
        fake.quits = False
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert fake.was_asked("quit") and fake.process.wait(60) == -9
    assert node.called() == ["drbdadm secondary web1", "systemctl --no-block stop kc-promote@web1.service", "it lives",
                             "drbdadm net-options --allow-two-primaries=no web1"]


@pytest.mark.parametrize("why", ["failed", "the cable", "a signal", "no port", "shut down"])
def test_it_stays_here(node: FakeNode, why: str) -> None:
    moving(node, "22 ready" if why == "no port" else "16010 ready")
    settle(node, HERE)
    answers = sender("failed" if why == "failed" else "active")
    with qemu(node, answers) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        if why == "no port":
            until(lambda: fake.was_asked("query-migrate", 4))
            assert not fake.was_asked("migrate")
        elif why != "failed":
            until(lambda: fake.was_asked("migrate"))
        if why == "the cable":
            node.drbd("web1", "WFConnection Primary/Unknown UpToDate/DUnknown s")
        elif why == "shut down":
            node.facts({"local/stopping/web1": ""})                           # by the unit's kc-vm-stop
        elif why != "failed":
            process.terminate()
        assert process.wait(30) == 0
        assert not fake.was_asked("quit")
    assert node.called() == ["drbdadm net-options --allow-two-primaries=no web1"]
    assert not (node.run / "local/outgoing/web1").exists()
    assert (node.run / "migration/web1").read_text().startswith("failed: ")


def test_two_primaries_stay_until_the_peer_is_done(node: FakeNode) -> None:
    """Killed and begun again: the mark stands until the window is closed."""
    node.drbd("web1", THERE)
    node.facts({"local/outgoing/web1": "gone"})
    node.answer("drbdadm", "net-options", "exit 10")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 75
    assert (node.run / "local/outgoing/web1").exists()
    node.drbd("web1", "StandAlone Secondary/Unknown UpToDate/DUnknown r")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert not (node.run / "local/outgoing/web1").exists()


def receiver(command: str, fake: FakeQemu) -> Any:
    node = fake.node
    gone = (node.run / "peer/local/outgoing/web1").read_text() == "gone\n"
    return {"status": "paused" if gone else "inmigrate"} if command == "query-status" else {}


def test_taken_over(node: FakeNode) -> None:
    """It runs by two proofs: the peer's word, and a peer that is not primary."""
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    with qemu(node, receiver) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
        node.facts({"peer/local/outgoing/web1": "gone"})
        fake.asked.clear()
        until(lambda: fake.was_asked("query-status", 4))
        assert not fake.was_asked("cont") and not (node.run / "local/running/web1").exists()
        node.drbd("web1", HERE)
        assert process.wait(30) == 0
        assert fake.was_asked("cont")
    assert node.called() == ["drbdadm net-options --allow-two-primaries=no web1"]
    assert (node.run / "local/running/web1").exists() and not (node.run / "local/incoming/web1").exists()


@pytest.mark.parametrize(("case", "method"), [
    ("slow link", "zstd"), ("fast link", "plain"), ("QEMU lacks zstd", "plain"), ("no offer", "ready"),
    ("older peer", "ready")])
@pytest.mark.usefixtures("large")
def test_the_receiver_chooses(node: FakeNode, case: str, method: str) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        lacks = case == "QEMU lacks zstd" and command == "migrate-set-parameters"
        return ValueError("Invalid parameter 'zstd'") if lacks else listener(command, fake)
    if case == "fast link":
        node.facts({"peer/local/zstd": "1"})
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010",
                "peer/local/offer/web1": "no" if case == "no offer" else "16011"})
    if case == "older peer":
        node.facts({"peer/local/zstd": None, "peer/local/offer/web1": None})
    with (link_speed.serving(PEERS, 16011, MINE), qemu(node, answer) as fake,
          node.started("kc-migrate", "--direct", "web1")):
        until(lambda: report(node))
        assert report(node)[0] == method and fake.multifd() == [method == "zstd"]
        assert fake.arguments("migrate-incoming") == [{"uri": f"tcp:{MINE}:16010"}]
    assert (node.run / "link").exists() == (method != "ready")


def listener(command: str, fake: FakeQemu) -> Any:
    if command == "query-migrate" and fake.was_asked("migrate-incoming"):
        return {"socket-address": []}
    return receiver(command, fake)


def report(node: FakeNode) -> list[str]:
    return (node.run / "local/incoming/web1").read_text().split()[1:]


@pytest.mark.parametrize("listens", [False, True])
def test_the_choice_survives_a_restart(node: FakeNode, listens: bool) -> None:
    """Of kc-migrate, or of both it and QEMU. A new choice would be plain now."""
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010", "method/web1": "zstd 11.00"})
    with qemu(node, listener) as fake:
        fake.asked += ['{"execute": "migrate-incoming"}'] if listens else []
        with node.started("kc-migrate", "--direct", "web1"):
            until(lambda: report(node))
        assert report(node) == ["zstd", "11.00"] and fake.multifd() == ([] if listens else [True])


def test_a_port_in_use_is_reported_to_the_peer(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        return ValueError("Address already in use") if command == "migrate-incoming" else receiver(command, fake)
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    gives_up(node)
    with qemu(node, answer), node.started("kc-migrate", "--direct", "web1"):
        until(lambda: report(node))
        assert report(node)[0] == "no:" and "Address already in use" in " ".join(report(node))


@pytest.mark.parametrize("marked", [False, True])
def test_a_freeze_moves_with_its_guest(node: FakeNode, marked: bool) -> None:
    """Its agent is still in a hook. Without the mark nobody asks it: a freeze would be its administrator's."""
    node.drbd("web1", HERE)
    node.facts({"peer/local/outgoing/web1": "gone", "local/incoming/web1": "16010 ready",
                "peer/local/freezing/web1": "" if marked else None})
    with qemu(node, receiver) as fake:
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0 and fake.was_asked("cont")
    assert (node.run / "local/freezing/web1").exists() == marked


def test_it_arrives_as_if_it_had_never_been_here(node: FakeNode) -> None:
    """The unit of the disk that was given up may still be up, and three arrivals in ten minutes are no failures."""
    node.drbd("web1", THERE)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010 ready"})
    node.answer("systemctl", "start", f"cat {node.run}/local/incoming/web1 >> {node.log}; exit 1")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.called()[:5] == ["systemctl stop kc-promote@web1.service",
                                 "systemctl --no-block reset-failed kc-vm@web1.service",
                                 "drbdadm net-options --allow-two-primaries=yes web1",
                                 "systemctl start kc-vm@web1.service", "16010"]


def test_nothing_is_started_for_a_move_that_is_over(node: FakeNode) -> None:
    """Begun anew, since its disk could not be given up then."""
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "over", "local/incoming/web1": "16010 ready"})
    gives_up(node)
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.called() == ["systemctl stop kc-promote@web1.service",
                             "systemctl --no-block reset-failed kc-vm@web1.service", "drbdadm secondary web1",
                             "drbdadm net-options --allow-two-primaries=no web1"]


@pytest.mark.parametrize(("why", "word"), [("standby", "gone"), ("leaving", "over")])
def test_a_node_that_cannot_run_it_any_more_asks_first(node: FakeNode, why: str, word: str) -> None:
    """The last of its memory may have come in that moment, and then it is nowhere else."""
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    gives_up(node)
    with qemu(node, receiver) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
        node.facts({f"local/{why}": ""})
        until(lambda: (node.run / "local/incoming/web1").read_text().startswith("16010 no: "))
        assert node.called() == []
        node.drbd("web1", HERE)
        node.facts({"peer/local/outgoing/web1": word})
        assert process.wait(30) == 0
        assert fake.was_asked("cont") is (word == "gone")
    # while this node leaves, systemd ends the unit of the disk only after this command
    put_away = ["systemctl --no-block stop kc-promote@web1.service", "drbdadm secondary web1"] if word == "over" else []
    assert node.called() == [*put_away, "drbdadm net-options --allow-two-primaries=no web1"]


@pytest.mark.parametrize("why", ["over", "silent", "cable"])
def test_put_away(node: FakeNode, why: str) -> None:
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "over" if why == "over" else "go", "local/incoming/web1": "16010"})
    with qemu(node, receiver) as fake, node.beating():
        if why == "silent":
            node.links(DEAD)
        if why == "cable":
            node.drbd("web1", "WFConnection Primary/Unknown UpToDate/DUnknown s")
        gives_up(node)
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert not fake.was_asked("cont")
    waited = ["systemctl stop kc-promote@web1.service", "systemctl --no-block reset-failed kc-vm@web1.service"]
    assert node.called() == ["systemctl --no-block stop kc-promote@web1.service", *waited, "drbdadm secondary web1",
                             "drbdadm net-options --allow-two-primaries=no web1"]
    assert not (node.run / "local/incoming/web1").exists()


def test_an_arrived_guest_outlives_a_restart_of_the_heartbeat(node: FakeNode) -> None:
    """Its memory is nowhere else, and for a moment the new heartbeat has heard nothing."""
    node.drbd("web1", HERE)
    node.facts({"peer/local/outgoing/web1": None, "local/incoming/web1": "16010 ready"})
    node.links(f"{DEAD} starting=yes")
    def paused(asked: str, _: FakeQemu) -> Any:
        return {"status": "paused"} if asked == "query-status" else {}
    with qemu(node, paused) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: len(fake.asked) > 6)
        assert process.poll() is None and not fake.was_asked("cont")
        node.facts({"peer/local/outgoing/web1": "gone"})
        node.links(HEALTHY)
        assert process.wait(30) == 0
        assert fake.was_asked("cont")


def test_it_ends_between_its_arrival_and_going_on(node: FakeNode) -> None:
    """With 0, so systemd does not start it again; nobody waits for it for a minute."""
    node.drbd("web1", BOTH)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    gives_up(node)
    with node.beating():
        with qemu(node, receiver) as fake:
            process = subprocess.Popen(node.unit("kc-migrate", "--direct", "web1"), env=node.environment())
            until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
            node.facts({"peer/local/outgoing/web1": "gone"})
            asked = len(fake.asked)
            until(lambda: len(fake.asked) > asked + 2)
        assert process.wait(60) == 0
    assert not (node.run / "local/running/web1").exists() and not (node.run / "local/incoming/web1").exists()


def test_nothing_is_put_away_that_runs_here(node: FakeNode) -> None:
    node.drbd("web1", HERE)
    node.facts(dict(RUNS))
    assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.call("kc-migrate", "--direct", "web2").returncode == 1
    assert node.called() == []


def test_the_peers_wish_starts_our_part(node: FakeNode) -> None:
    node.drbd("web1", "Connected Secondary/Primary UpToDate/UpToDate r")
    node.facts({"peer/local/running/web1": "", "peer/local/outgoing/web1": "go"})
    with node.beating():
        node.call("kc-failover")
    assert "kc-migrate@web1.service" in " ".join(node.called())
    node.links(DEAD)
    node.call("kc-failover")
    assert "kc-migrate" not in " ".join(node.called())


def test_promoted_beside_the_peer_only_to_take_over(node: FakeNode) -> None:
    node.drbd("web1", THERE)
    node.facts({"peer/local/outgoing/web1": "go"})
    with node.beating():
        assert node.call("kc-promote", "web1").returncode == 1
        node.facts({"local/incoming/web1": "16010"})
        assert node.call("kc-promote", "web1").returncode == 0
    assert node.called() == ["drbdadm primary web1"]


def test_a_guest_that_waits(node: FakeNode) -> None:
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.facts({"local/incoming/web1": "16010"})
    me = pwd.getpwuid(os.geteuid()).pw_name
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me).returncode == 0
    assert node.called()[-1].endswith("-S -incoming defer")
    assert not (node.run / "local/running/web1").exists()


def test_a_guest_that_had_arrived_boots(node: FakeNode) -> None:
    """It died before kc-migrate had ended: there is no other memory to wait for."""
    disk = node.base / "by-res/web1/0"
    disk.unlink()
    disk.touch()
    node.facts({**RUNS, "local/incoming/web1": "16010 ready"})
    me = pwd.getpwuid(os.geteuid()).pw_name
    assert node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=me).returncode == 0
    assert "-incoming" not in node.called()[-1]


def test_no_guest_boots_beside_the_peers(node: FakeNode) -> None:
    node.drbd("web1", BOTH)
    assert node.call("kc-vm-start", "--direct", "--timeout", "0.5", "web1").returncode == 107
    assert node.called() == []


def test_a_guest_that_waits_is_killed(node: FakeNode) -> None:
    """Its disk may be frozen: nothing must be asked of it."""
    node.facts({"local/incoming/web1": "16010 ready"})
    with qemu(node, receiver) as fake:
        assert node.call("kc-vm-stop", "--direct", "web1").returncode == 0
        assert fake.process.wait(60) == -9 and fake.asked == []


def test_a_leave_waits_for_the_peers_part_of_a_move(node: FakeNode) -> None:
    """A guest that has just arrived can be sent back only then; but nobody waits for words of a silent heartbeat."""
    node.drbd("web1", HERE)
    node.facts({**RUNS, "local/leaving": "", "peer/local/outgoing/web1": "gone"})
    argv, moves = node.argv("kc-failover", "--leave"), node.run / "local/outgoing/web1"
    with node.started("kc-failover", "--leave") as process:
        until((node.run / "plan").exists)
        looks_again(process.pid, 5)
        assert process.poll() is None and not moves.exists()
        node.facts({"peer/local/outgoing/web1": None})
        until(moves.exists)
    node.facts({"peer/local/outgoing/web1": "gone", "local/outgoing/web1": None})
    node.beat()  # for the last time
    assert subprocess.run(argv, env=node.environment(), stdout=subprocess.DEVNULL).returncode == 0


def test_a_dry_run_says_why_it_shows_nothing(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    argv = node.argv("kc-failover", "-n")
    done = subprocess.run(argv, env=node.environment(), capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (75, "") and "kc-heartbeat" in done.stderr


def test_a_dry_leave_shows_each_command_once(node: FakeNode) -> None:
    node.drbd("web1", HERE)
    shown = node.call("kc-failover", "-n").stdout
    assert "web1" in shown
    assert node.call("kc-failover", "-n", "--leave").stdout == shown


def test_a_guest_that_has_just_gone_is_asked_for_by_nobody(node: FakeNode) -> None:
    """The tick may start the unit once more at the end of a move; it has nothing to say."""
    done = node.call("kc-migrate", "--direct", "web1")
    assert (done.returncode, done.stdout, done.stderr, node.called()) == (1, "", "", [])

"""Which commands kc-heartbeat wakes, and when. The daemon runs without a network, on a virtual clock."""

from __future__ import annotations

import errno
import hmac
import socket
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from kisscluster import VERSION
from kisscluster.base.config import Config, Node
from kisscluster.base.state import State
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.heartbeat.daemon import LULL, MAX_UPTIME, OFTEN, RECENT, Daemon
from kisscluster.cluster.heartbeat.protocol import Payload, seal
from kisscluster.cluster.heartbeat.sockets import System
from kisscluster.cluster.observe import kernel
from tests.unit.cluster.heartbeat.nodes import LASTING
from tests.unit.facts import EVEN

EARLY = "heartbeat/early"
SOURCE = "SyncSource Secondary/Secondary UpToDate/Inconsistent r"
NODES = (Node("node1", "192.0.2.11", "10.0.0.1", ""), Node("node2", "192.0.2.12", "10.0.0.2", ""))
PAYLOAD = Payload("demo", "node2", "production/frames", "b" * 32, 5, {}, {"local/lan": "steady"}, "", "")


def unbound(*_: object) -> socket.socket:
    return socket.socket(socket.AF_INET, socket.SOCK_DGRAM)


class DaemonWithPeer:
    """node1's kc-heartbeat, half a second at a time. The test sets the facts that node2 sends."""

    def __init__(self, base: Path) -> None:
        self.run, self.state = State(str(base / "run")), State(str(base / "lib"))
        config = Config("", NODES, *NODES, "demo", "192.0.2.1", settle=0.0, failback="manual")
        self.daemon = Daemon(config, b"k" * 32, self.run, self.state, System(socket=unbound))
        self.liveness = self.daemon.liveness
        self.now, self.seq = self.liveness.started, 0
        self.peer_facts = LASTING | {"local/lan": "steady", "drbd/web1": EVEN}
        self.peer_sends = self.switch = True

    def step(self, seconds: float = 0.5) -> set[str]:
        """Run for that long, and return the commands that were woken."""
        self.run.remove("wake/failover")
        self.run.remove("wake/quorum")
        for _ in range(round(seconds / 0.5)):
            self.beat()
        return set(self.run.names("wake"))

    def beat(self) -> None:
        self.now += 0.5
        self.seq += 1
        for network in ("storage", "production") if self.peer_sends else ():
            seq, heard = self.seq * 2 + (network == "production"), {self.liveness.boot: self.liveness.seq}
            payload = Payload("demo", "node2", network, "b" * 32, seq, heard, dict(self.peer_facts))
            self.liveness.receive(self.now, network, payload)
        if self.switch:
            self.liveness.answered(self.now, "switch", self.now)
            self.liveness.answered(self.now, "switch", self.now + 0.001)
        local = self.daemon.exchange.local(self.liveness)
        self.liveness.loop(self.now, local)
        self.daemon._round(self.now, local, tick=False)


@pytest.fixture
def disks() -> dict[str, str]:
    return {"web1": EVEN}


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, disks: dict[str, str]) -> DaemonWithPeer:
    """A healthy pair in which nothing has changed for a while."""
    monkeypatch.setattr(Daemon, "_ping", lambda *_: None)
    monkeypatch.setattr(ethernet, "open_socket", lambda *_: None)
    monkeypatch.setattr(Daemon, "_speak", lambda self, now: self.liveness.speak(now, self.local))
    monkeypatch.setattr(kernel, "read", lambda: {vm: drbd for vm, line in disks.items() if (drbd := Drbd.parse(line))})
    out = DaemonWithPeer(tmp_path)
    out.run.write("decision", "home both nodes are healthy")
    out.run.write("plan", "none")
    out.step(RECENT + 12)
    assert out.step(2) == set()
    return out


def test_heartbeat_triggers_failover_at_once_and_quorum_later_when_the_peer_is_silent(pair: DaemonWithPeer) -> None:
    pair.peer_sends = False
    assert pair.step(2.5) == {"failover"}  # the early start
    assert pair.step(1) == {"failover"}
    assert pair.step(LULL) == {"failover", "quorum"}
    assert pair.step(LULL) == set()


def test_commands_start_early_and_wait_until_the_silence_and_the_pings_are_published(pair: DaemonWithPeer) -> None:
    pair.peer_sends = False
    assert pair.step(1.5) == set() and not pair.run.has(EARLY)
    assert pair.step() == {"failover"} and pair.run.has(EARLY)
    assert pair.step() == set() and pair.run.has(EARLY)
    assert pair.step() == {"failover"} and pair.run.has(EARLY) and "storage=down" in pair.run.read("links")
    assert pair.step() == {"failover"} and not pair.run.has(EARLY) and "ping=up" in pair.run.read("links")


@pytest.mark.parametrize("event", ["peer", "disk", "switch"])
def test_early_commands_continue_when_the_peer_is_heard_or_its_disk_fails_or_no_ping_returns(
        pair: DaemonWithPeer, disks: dict[str, str], event: str) -> None:
    pair.peer_sends = False
    pair.step(2)
    assert pair.run.has(EARLY)
    pair.peer_sends, pair.switch = event == "peer", event != "switch"
    if event == "disk":
        disks["web1"] = "Connected Primary/Secondary UpToDate/Diskless r"
    pair.step(1.5 if event == "switch" else 0.5)
    assert not pair.run.has(EARLY)


def test_peer_with_a_long_interval_starts_no_command_by_three_lost_heartbeats(pair: DaemonWithPeer) -> None:
    pair.peer_facts["local/interval"] = "0.75"
    pair.step(RECENT + 12)
    pair.peer_sends = False
    assert pair.step(2.5) == set()


def test_new_daemon_removes_the_file_for_an_early_start(tmp_path: Path, pair: DaemonWithPeer) -> None:
    pair.run.flag(EARLY)
    assert not DaemonWithPeer(tmp_path).run.has(EARLY)


@pytest.mark.parametrize("file", ["wake/failover", "heartbeat/failover"])
def test_run_that_is_due_already_is_not_held_for_the_peers_silence(pair: DaemonWithPeer, file: str) -> None:
    pair.peer_sends = False
    pair.step(1.5)
    pair.run.flag(file)
    pair.beat()
    assert not pair.run.has(EARLY)
    pair.run.remove(file)
    pair.beat()
    assert pair.run.has(EARLY)


def test_heartbeat_keeps_triggering_failover_and_quorum_for_a_while_after_a_change(pair: DaemonWithPeer) -> None:
    pair.peer_facts["local/lan"] = "gone"
    pair.step(LULL + 1)
    for _ in range(round(RECENT / OFTEN) - 1):
        assert pair.step(OFTEN) == {"failover", "quorum"}
    assert pair.step(OFTEN) == set()


@pytest.mark.parametrize(("file", "text"), [
    ("decision", "hold maintenance is on"), ("plan", "late:web1"), ("silent/web1", ""), ("local/freezing/web1", ""),
    ("local/wrong/state", "it is read-only"), ("local/missed/web1", "home: the peer is silent")])
def test_heartbeat_triggers_a_run_every_ten_seconds_only_while_anything_is_pending_or_wrong(
        pair: DaemonWithPeer, file: str, text: str) -> None:
    assert pair.step(60) == set()
    pair.run.write(file, text)
    assert [pair.step(10) for _ in range(10)] == 10 * [{"failover", "quorum"}]


def test_heartbeat_keeps_triggering_failover_while_a_guest_waits_to_start(pair: DaemonWithPeer) -> None:
    """The guest's `pause` may be longer than a change counts as recent."""
    pair.run.write("turn", "")
    pair.peer_facts["local/lan"] = "gone"
    pair.step(LULL + 1)
    for _ in range(round(RECENT / OFTEN) + 3):
        assert pair.step(OFTEN) == {"failover", "quorum"}
    pair.run.remove("turn")
    pair.step(OFTEN)
    assert pair.step(OFTEN) == set()


def test_heartbeat_triggers_failover_and_quorum_a_moment_after_a_disk_changes_its_role(
        pair: DaemonWithPeer, disks: dict[str, str]) -> None:
    disks["web1"] = "Connected Primary/Secondary UpToDate/UpToDate r"
    assert pair.step(LULL) == set()  # the peer's facts about it were withdrawn and came again: the last change
    assert pair.step(1) == {"failover", "quorum"}


def test_heartbeat_triggers_failover_at_once_when_the_peers_disk_fails(
        pair: DaemonWithPeer, disks: dict[str, str]) -> None:
    """The survivor's marker must be written before the peer dies."""
    disks["web1"] = "Connected Secondary/Primary UpToDate/Diskless r"
    assert pair.step() == {"failover"}


@pytest.mark.parametrize("ahead", [True, False])
def test_end_of_a_resync_triggers_failover_on_the_node_whose_disk_is_marked_as_newer(
        pair: DaemonWithPeer, disks: dict[str, str], ahead: bool) -> None:
    """Otherwise, if the link is cut in the next seconds, the peer concludes that it was overtaken."""
    if ahead:
        pair.state.write("ahead/web1", "")
    disks["web1"] = SOURCE
    pair.peer_facts["drbd/web1"] = "SyncTarget Secondary/Secondary Inconsistent/UpToDate r"
    pair.step(4)
    assert pair.step() == set()
    disks["web1"] = pair.peer_facts["drbd/web1"] = EVEN
    assert pair.step(1) == ({"failover"} if ahead else set())


@pytest.mark.parametrize("name", ["local/stopped/web1", "local/maintenance"])
def test_heartbeat_triggers_quorum_at_once_for_a_stop_or_maintenance_flag_of_the_peer(
        pair: DaemonWithPeer, name: str) -> None:
    """kc-quorum stores it. The node where it was set may die and lose it, or be unable to send it again."""
    pair.peer_facts[name] = "yes 1"
    assert pair.step() == {"failover", "quorum"}


def test_heartbeat_triggers_failover_at_once_when_the_peer_loses_its_lan(pair: DaemonWithPeer) -> None:
    pair.peer_facts["local/lan"] = "gone"
    assert pair.step() == {"failover"}
    assert pair.step(LULL) == {"failover", "quorum"}
    assert pair.step(LULL) == set()


def test_heartbeat_reports_its_lan_as_lost_while_it_cannot_write_state_files(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch) -> None:
    """/run is full. The peer would hand over guests that this node cannot take."""
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] == "steady"
    monkeypatch.setattr(State, "write", disk_full)
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] == "lost"
    monkeypatch.undo()
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] != "lost"


def disk_full(*_: object) -> bool:
    raise OSError(28, "No space left on device")


def test_heartbeat_triggers_failover_when_its_lan_fails_and_again_when_it_stays_down(pair: DaemonWithPeer) -> None:
    pair.switch = False
    receive = pair.liveness.receive
    pair.liveness.receive = (
        lambda now, network, payload, sender=b"": network == "storage" and receive(now, network, payload))
    lans = [(pair.step(), pair.liveness.lan(pair.now)) for _ in range(18)]
    woken = [lan for names, lan in lans if "failover" in names]
    assert {"lost", "gone"} <= set(woken)


def test_one_lost_ping_triggers_no_command_and_is_not_reported_to_the_peer(pair: DaemonWithPeer) -> None:
    before = pair.daemon._facts_to_send(pair.now)
    for pair.switch in (False, True, True):
        assert pair.step() == set()
        assert pair.daemon._facts_to_send(pair.now) == before


@pytest.mark.parametrize(("deadtime", "confirmed"), [("3", True), ("10", False)])
def test_heartbeat_reports_a_working_switch_if_no_ping_was_lost_in_the_peers_deadtime(
        pair: DaemonWithPeer, deadtime: str, confirmed: bool) -> None:
    pair.switch = False
    pair.step()
    pair.switch = True
    pair.step(5)
    pair.peer_facts |= {"local/lan": "lost", "local/deadtime": deadtime}
    pair.step()
    assert ("local/switch" in pair.daemon._facts_to_send(pair.now)) is confirmed
    pair.peer_facts["local/lan"] = "new"
    pair.step()
    assert "local/switch" not in pair.daemon._facts_to_send(pair.now)


def test_heartbeat_announces_a_changed_migration_state_without_waiting_for_its_next_interval(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch) -> None:
    def select(timeout: float) -> list[object]:
        pair.now += timeout
        return []

    pair.run.write("local/incoming/web1", "16010")
    pair.step()
    monkeypatch.setattr(pair.daemon.selector, "select", select)
    monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: pair.now)
    pair.daemon.ticked = pair.now
    pair.run.write("local/incoming/web1", "16010 ready")
    pair.daemon.once()
    assert pair.liveness.announced["local/incoming/web1"] == "16010 ready"
    assert pair.now < pair.daemon.due


def test_heartbeat_triggers_failover_as_soon_as_the_peer_announces_its_shutdown(
        pair: DaemonWithPeer, disks: dict[str, str]) -> None:
    disks["web1"] = "Connected Primary/Secondary UpToDate/UpToDate r"
    pair.peer_facts["drbd/web1"] = "Connected Secondary/Primary UpToDate/UpToDate r"
    pair.peer_facts["even/web1"] = ""
    pair.step(5)
    assert pair.step() == set()
    pair.peer_facts["local/leaving"] = ""
    assert pair.step() == {"failover"}
    del pair.peer_facts["even/web1"]
    assert pair.step() == {"failover"}


def deliver_frames(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch, frames: list[tuple[bytes, str, bytes]]) -> None:
    def receive() -> tuple[bytes, str, bytes]:
        if not frames:
            raise BlockingIOError
        return frames.pop(0)
    monkeypatch.setattr(pair.daemon.frames, "receive", receive)
    pair.daemon._read("frames")
    assert not frames


def test_replayed_heartbeat_does_not_change_the_known_mac_address_of_the_peer(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch) -> None:
    frame = seal(pair.daemon.key, PAYLOAD)
    deliver_frames(pair, monkeypatch, [(frame, "br0", sender) for sender in (b"PEER_1", b"GUEST1")])
    assert pair.daemon.frames.peers == {"production": b"PEER_1"} and pair.liveness.dropped == 1


@pytest.mark.parametrize(("key", "cluster"), [(b"o" * 32, "demo"), (b"k" * 32, "other")])
def test_heartbeats_of_another_cluster_are_ignored(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch, key: bytes, cluster: str) -> None:
    """That pair broadcasts while it looks for its own peer, perhaps with the same names or the same secret."""
    deliver_frames(pair, monkeypatch, [(seal(key, replace(PAYLOAD, cluster=cluster)), "br0", b"OTHER1")])
    assert not pair.daemon.frames.peers and pair.liveness.dropped == 0


def deliver_protocol_1(pair: DaemonWithPeer, times: int, key: bytes = b"k" * 32) -> None:
    datagram = b"KCH1" + hmac.digest(key, b"KCH1{}", "sha256") + b"{}"
    arriving = [(datagram, pair.daemon.peers["storage"])] * times
    pair.daemon.sockets["storage"].close()
    pair.daemon.sockets["storage"] = Mock(recvfrom=Mock(side_effect=[*arriving, BlockingIOError]))
    pair.daemon._read("storage")


def test_protocol_1_beside_current_heartbeats_is_ignored(pair: DaemonWithPeer) -> None:
    """0.10 sends both while it does not hear its peer."""
    strange = pair.liveness.strange
    for _ in range(20):
        deliver_protocol_1(pair, 2)
        assert (pair.liveness.peer_version, pair.liveness.dropped, pair.liveness.strange) == (VERSION, 0, strange)
        pair.step()


@pytest.mark.parametrize(("key", "version"), [(b"k" * 32, "0.1"), (b"o" * 32, VERSION)])
def test_protocol_1_alone_names_the_first_release_but_is_no_sign_of_life(
        pair: DaemonWithPeer, key: bytes, version: str) -> None:
    pair.peer_sends = False
    for _ in range(10):
        deliver_protocol_1(pair, 2, key)
        pair.step()
    assert pair.run.read("peer/local/version") == version
    assert not any(pair.liveness.voice(pair.now, path, 3) for path in pair.liveness.paths)
    pair.peer_sends = True
    pair.step(2)
    assert pair.run.read("peer/local/version") == VERSION


@pytest.mark.parametrize(("facts", "version"), [({"local/lan": "steady"}, "0.1"), ({"drbd/web1": EVEN}, None)])
def test_peer_that_reports_about_itself_without_a_version_has_0_1(
        pair: DaemonWithPeer, facts: dict[str, str], version: str | None) -> None:
    pair.peer_facts = facts
    pair.step()
    assert pair.run.read("peer/local/version") == version


def test_second_heartbeat_daemon_fails_without_removing_the_state_files_of_the_first(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch) -> None:
    """An administrator types kc-heartbeat while the service runs."""
    def taken(*_: object) -> None:
        raise OSError(errno.EADDRINUSE, "Address already in use")
    before = {name: pair.run.read(name) for name in ("links", "peer/local/lan", "drbd/web1")}
    assert None not in before.values()
    with pytest.raises(OSError, match="already in use"):
        Daemon(pair.daemon.config, b"k" * 32, pair.run, pair.state, System(socket=taken))
    assert {name: pair.run.read(name) for name in before} == before


def test_heartbeat_carries_the_nodes_uptime_only_while_contact_is_lost_and_just_afterwards(
        pair: DaemonWithPeer, monkeypatch: pytest.MonkeyPatch) -> None:
    """It changes all the time, so each heartbeat would otherwise count as a change."""
    monkeypatch.setattr(pair.daemon, "system", pair.daemon.system._replace(began=pair.now - 100))
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)
    pair.peer_sends = False
    pair.step(4)
    sent = pair.daemon._facts_to_send(pair.now)
    assert sent["local/age"] == "104.0" and sent["local/version"] == VERSION
    pair.peer_sends = True
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/age"] == "104.0"
    pair.step(1)
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)
    pair.peer_sends = False
    monkeypatch.setattr(pair.daemon, "system", pair.daemon.system._replace(began=pair.now - MAX_UPTIME))
    pair.step(4)
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)

"""What kc-heartbeat wakes, and when: the daemon's own rounds without a network, on a clock of the test's."""

from __future__ import annotations

import errno
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from kisscluster import VERSION
from kisscluster.base.config import Config, Node
from kisscluster.base.state import State
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.heartbeat import ethernet
from kisscluster.cluster.heartbeat.daemon import LULL, OFTEN, RECENT, Daemon
from kisscluster.cluster.heartbeat.protocol import Payload, seal
from kisscluster.cluster.heartbeat.sockets import System, open_udp
from kisscluster.cluster.observe import kernel

EVEN = "Connected Secondary/Secondary UpToDate/UpToDate r"
SOURCE = "SyncSource Secondary/Secondary UpToDate/Inconsistent r"
NODES = (Node("node1", "192.0.2.11", "10.0.0.1", ""), Node("node2", "192.0.2.12", "10.0.0.2", ""))


def unbound(*_: object) -> socket.socket:
    return socket.socket(socket.AF_INET, socket.SOCK_DGRAM)


class Round:
    """node1's kc-heartbeat, half a second at a time; node2 says what the test has it say."""

    def __init__(self, base: Path) -> None:
        self.run, self.state = State(str(base / "run")), State(str(base / "lib"))
        config = Config("", "demo", "192.0.2.1", 5324, 0.5, 3.0, 0.0, "manual", 600, NODES, NODES[0], NODES[1])
        self.daemon = Daemon(config, b"k" * 32, self.run, self.state, System(socket=unbound))
        self.heart = self.daemon.liveness
        self.now, self.seq = self.heart.started, 0
        self.says = {"local/lan": "steady", "drbd/web1": EVEN}
        self.speaks = self.switch = True

    def step(self, seconds: float = 0.5) -> set[str]:
        """Which commands were woken."""
        self.run.remove("wake/failover")
        self.run.remove("wake/quorum")
        for _ in range(round(seconds / 0.5)):
            self.now += 0.5
            self.seq += 1
            for network in ("storage", "production") if self.speaks else ():
                self.heart.receive(self.now, network, Payload("demo", "node2", network, "b" * 32, self.seq * 2 +
                                   (network == "production"), {self.heart.boot: self.heart.seq}, dict(self.says)))
            if self.switch:
                self.heart.answered("switch", self.now)
                self.heart.answered("switch", self.now + 0.001)
            local = self.daemon.exchange.local(self.heart)
            self.heart.loop(self.now, local)
            self.daemon._round(self.now, local, tick=False)
        return set(self.run.names("wake"))


@pytest.fixture
def words() -> dict[str, str]:
    return {"web1": EVEN}


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: dict[str, str]) -> Round:
    """Healthy, and with nothing new for a while."""
    monkeypatch.setattr(Daemon, "_ping", lambda *_: None)
    monkeypatch.setattr(ethernet, "open_socket", lambda *_: None)
    monkeypatch.setattr(Daemon, "_speak", lambda self, now: self.liveness.speak(now, self.local))
    monkeypatch.setattr(kernel, "read", lambda: {vm: word for vm, line in words.items() if (word := Drbd.parse(line))})
    out = Round(tmp_path)
    out.step(RECENT + 12)
    assert out.step(2) == set()
    return out


def test_silence_wakes_at_once_and_the_votes_in_the_lull(pair: Round) -> None:
    pair.speaks = False
    assert pair.step(2.5) == set()
    assert pair.step(1) == {"failover"}
    assert pair.step(LULL) == {"failover", "quorum"}
    assert pair.step(LULL) == set()


def test_what_follows_from_the_age_of_a_change_is_looked_at_until_it_is_old(pair: Round) -> None:
    pair.says["local/lan"] = "gone"
    pair.step(LULL + 1)
    for _ in range(round(RECENT / OFTEN)):
        assert pair.step(OFTEN) == {"failover", "quorum"}
    assert pair.step(OFTEN) == set()


def test_nor_is_it_old_while_a_guest_waits_for_its_turn(pair: Round) -> None:
    """Its `pause` may be longer."""
    pair.run.write("turn", "")
    pair.says["local/lan"] = "gone"
    pair.step(LULL + 1)
    for _ in range(round(RECENT / OFTEN) + 3):
        assert pair.step(OFTEN) == {"failover", "quorum"}
    pair.run.remove("turn")
    pair.step(OFTEN)
    assert pair.step(OFTEN) == set()


def test_a_disk_changes_and_the_lull_tells(pair: Round, words: dict[str, str]) -> None:
    words["web1"] = "Connected Primary/Secondary UpToDate/UpToDate r"
    assert pair.step(LULL) == set()                 # the peer's words about it went, and came again: the last news
    assert pair.step(1) == {"failover", "quorum"}


def test_a_failed_disk_of_the_peer_wakes_at_once(pair: Round, words: dict[str, str]) -> None:
    """The survivor's mark must be there before the peer dies."""
    words["web1"] = "Connected Secondary/Primary UpToDate/Diskless r"
    assert pair.step() == {"failover"}


@pytest.mark.parametrize("ahead", [True, False])
def test_the_end_of_a_resync_wakes_who_is_ahead(pair: Round, words: dict[str, str], ahead: bool) -> None:
    """Else a cable that is cut in the next seconds makes the peer believe that it was overtaken."""
    if ahead:
        pair.state.write("ahead/web1", "")
    words["web1"] = SOURCE
    pair.says["drbd/web1"] = "SyncTarget Secondary/Secondary Inconsistent/UpToDate r"
    pair.step(4)
    assert pair.step() == set()
    words["web1"] = pair.says["drbd/web1"] = EVEN
    assert pair.step(1) == ({"failover"} if ahead else set())


@pytest.mark.parametrize("name", ["local/stopped/web1", "local/maintenance"])
def test_a_persons_word_is_kept_at_once(pair: Round, name: str) -> None:
    """By kc-quorum: the node where it was said may go away and forget it, or be unable to say it again."""
    pair.says[name] = "yes 1"
    assert pair.step() == {"failover", "quorum"}


def test_what_lan_the_peer_has_wakes_at_once(pair: Round) -> None:
    pair.says["local/lan"] = "gone"
    assert pair.step() == {"failover"}
    assert pair.step(LULL) == {"failover", "quorum"}
    assert pair.step(LULL) == set()


def test_nobody_is_told_of_a_lan_where_our_commands_cannot_know_it(pair: Round, monkeypatch: pytest.MonkeyPatch
                                                                   ) -> None:
    """/run is full: the peer would give us what we cannot take."""
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] == "steady"
    monkeypatch.setattr(State, "write", raises)
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] == "lost"
    monkeypatch.undo()
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/lan"] != "lost"


def raises(*_: object) -> bool:
    raise OSError(28, "No space left on device")


def test_own_lan_lost_wakes_when_it_is_lost_and_when_it_is_gone(pair: Round) -> None:
    pair.switch = False
    receive = pair.heart.receive
    pair.heart.receive = (  # type: ignore[method-assign]
        lambda now, network, payload, sender=b"": network == "storage" and receive(now, network, payload))
    lans = [(pair.step(), pair.heart.lan(pair.now)) for _ in range(18)]
    woken = [lan for names, lan in lans if "failover" in names]
    assert {"lost", "gone"} <= set(woken)


def test_lost_ping_wakes_nobody_and_changes_no_heartbeat(pair: Round) -> None:
    before = pair.daemon._facts_to_send(pair.now)
    for pair.switch in (False, True, True):
        assert pair.step() == set()
        assert pair.daemon._facts_to_send(pair.now) == before


@pytest.mark.parametrize(("deadtime", "confirmed"), [("3", True), ("10", False)])
def test_switch_is_confirmed_if_no_ping_was_lost_in_the_peers_deadtime(
        pair: Round, deadtime: str, confirmed: bool) -> None:
    pair.switch = False
    pair.step()
    pair.switch = True
    pair.step(5)
    pair.says |= {"local/lan": "lost", "local/deadtime": deadtime}
    pair.step()
    assert ("local/switch" in pair.daemon._facts_to_send(pair.now)) is confirmed
    pair.says["local/lan"] = "new"
    pair.step()
    assert "local/switch" not in pair.daemon._facts_to_send(pair.now)


def test_step_of_a_migration_does_not_wait_for_the_next_heartbeat(pair: Round, monkeypatch: pytest.MonkeyPatch) -> None:
    def select(timeout: float) -> list[object]:
        pair.now += timeout
        return []

    pair.run.write("local/incoming/web1", "16010")
    pair.step()
    monkeypatch.setattr(pair.daemon.selector, "select", select)
    monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: pair.now)
    pair.daemon.due = pair.now + 0.5
    pair.run.write("local/incoming/web1", "16010 ready")
    pair.daemon.once()
    assert pair.heart.announced["local/incoming/web1"] == "16010 ready"
    assert pair.now < pair.daemon.due


def test_a_peer_that_leaves_is_marked_before_it_takes_its_copy(pair: Round, words: dict[str, str]) -> None:
    words["web1"] = "Connected Primary/Secondary UpToDate/UpToDate r"
    pair.says["drbd/web1"] = "Connected Secondary/Primary UpToDate/UpToDate r"
    pair.says["even/web1"] = ""
    pair.step(5)
    assert pair.step() == set()
    pair.says["local/leaving"] = ""
    assert pair.step() == {"failover"}
    del pair.says["even/web1"]
    assert pair.step() == {"failover"}


SAID = Payload("demo", "node2", "production/frames", "b" * 32, 5, {}, {"local/lan": "steady"}, "", "")


def arrive(pair: Round, monkeypatch: pytest.MonkeyPatch, frames: list[tuple[bytes, str, bytes]]) -> None:
    def receive() -> tuple[bytes, str, bytes]:
        if not frames:
            raise BlockingIOError
        return frames.pop(0)
    monkeypatch.setattr(pair.daemon.frames, "receive", receive)
    pair.daemon._read("frames")
    assert not frames


def test_a_replayed_frame_says_nothing_of_where_the_peer_is(pair: Round, monkeypatch: pytest.MonkeyPatch) -> None:
    arrive(pair, monkeypatch, [(seal(pair.daemon.key, SAID), "br0", sender) for sender in (b"PEER_1", b"GUEST1")])
    assert pair.daemon.frames.peers == {"production": b"PEER_1"} and pair.heart.dropped == 1


@pytest.mark.parametrize(("key", "cluster"), [(b"o" * 32, "demo"), (b"k" * 32, "other")])
def test_the_frames_of_another_pair_are_no_trouble(pair: Round, monkeypatch: pytest.MonkeyPatch, key: bytes,
                                                   cluster: str) -> None:
    """It tells everybody on the LAN while it looks for its own peer, perhaps with the same names or the same secret."""
    arrive(pair, monkeypatch, [(seal(key, replace(SAID, cluster=cluster)), "br0", b"OTHER1")])
    assert not pair.daemon.frames.peers and pair.heart.dropped == 0


def test_a_second_one_takes_nothing_away(pair: Round, monkeypatch: pytest.MonkeyPatch) -> None:
    """A person types kc-heartbeat."""
    def taken(*_: object) -> None:
        raise OSError(errno.EADDRINUSE, "Address already in use")
    before = {name: pair.run.read(name) for name in ("links", "peer/local/lan", "drbd/web1")}
    assert None not in before.values()
    with pytest.raises(OSError, match="already in use"):
        Daemon(pair.daemon.config, b"k" * 32, pair.run, pair.state, System(socket=taken))
    assert {name: pair.run.read(name) for name in before} == before


def test_the_kernel_drops_what_strangers_send() -> None:
    """Another address, and another port of the peer's."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.2", 0))
        port = peer.getsockname()[1]
        with open_udp("127.0.0.1", port, "127.0.0.2") as mine:
            for address, number in (("127.0.0.3", port), ("127.0.0.2", 0)):
                with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
                    stranger.bind((address, number))
                    stranger.sendto(b"stranger", ("127.0.0.1", port))
            peer.sendto(b"x" * 60000, ("127.0.0.1", port))
            assert mine.recv(65535) == b"x" * 60000
            with pytest.raises(BlockingIOError):
                mine.recv(65535)


def test_how_old_the_kernel_is_is_told_to_who_hears_us_again(pair: Round, monkeypatch: pytest.MonkeyPatch) -> None:
    """And to nobody else: a fact that changes all the time is told anew all the time."""
    monkeypatch.setattr(pair.daemon, "system", pair.daemon.system._replace(began=pair.now - 100))
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)
    pair.speaks = False
    pair.step(4)
    told = pair.daemon._facts_to_send(pair.now)
    assert told["local/age"] == "104.0" and told["local/version"] == VERSION
    pair.speaks = True
    pair.step()
    assert pair.daemon._facts_to_send(pair.now)["local/age"] == "104.0"
    pair.step(1)
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)
    pair.speaks = False
    pair.step(1000)
    assert "local/age" not in pair.daemon._facts_to_send(pair.now)

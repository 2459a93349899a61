"""Each node sends what it sees, also beside a peer that cannot send."""

import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.node import FakeNode, put
from tests.cli.notifier import Notifier
from tests.lab.pair import NODES, other


class Member(Notifier):
    """Either node. Its kc-notify has run for an hour."""

    def __init__(self, folder: Path, name: str) -> None:
        super().__init__(FakeNode(folder / name))
        self.name = name
        since = int(time.time()) - 3600
        put(self.node.run / "local/tells", str(since))
        os.utime(self.node.run / "local/tells", (since, since))

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.node.call("kc-notify", *arguments, KC_NODE=self.name)

    def hear(self, peer: "Member") -> None:
        """Copy what the heartbeat carries of the peer's kc-notify."""
        theirs, copy = peer.node.run / "local", self.node.run / "peer/local"
        shutil.copy(theirs / "tells", copy)
        for name in ("wrong", "crashed"):
            shutil.rmtree(copy / name, ignore_errors=True)
            if (theirs / name).exists():
                shutil.copytree(theirs / name, copy / name)


def events(mute: Member, sender: Member, seconds: int) -> list[str]:
    """What the sender's hook gets once the present state has lasted so long. The mute node always runs first."""
    for member, peer in ((mute, sender), (sender, mute)):
        member.hear(peer)
        member.run()
        member.pass_time(seconds)
        member.run()
    return [message.partition("|")[0] for message in sender.received()]


@pytest.mark.parametrize("mute", NODES)
def test_alarm_arrives_although_one_node_has_no_hook(tmp_path: Path, mute: str) -> None:
    pair = Member(tmp_path, mute), Member(tmp_path, other(mute))
    (pair[0].folder / "pager").unlink()
    for member in pair:
        member.stop("web1")
    assert events(*pair, 40) == ["wrong"]
    for member in pair:
        member.start()
    assert events(*pair, 130) == ["well"]


@pytest.mark.parametrize(("by", "messages"), [("me", 0), ("peer", 1)])
def test_open_alarm_that_0_5_left_to_the_peer_is_sent_after_the_upgrade(
        notifier: Notifier, by: str, messages: int) -> None:
    notifier.stop("web1")
    put(notifier.node.lib / "told/down.web1", f"since=1 until=0 at=40 tried=40 by={by} owed= level=3 text=not running")
    assert len(notifier.after_a_while()) == messages


def test_hooks_of_both_nodes_get_the_same_key_and_their_own_sender(tmp_path: Path) -> None:
    for name, folder in (("node1", "local"), ("node2", "peer/local")):
        member = Member(tmp_path, name)
        member.program("pager", f'echo "$KC_SENDER: $KC_KEY" >> {tmp_path}/keys')
        member.stop("web2", "web1")
        member.node.facts({f"{folder}/wrong/raid": "a software RAID is degraded"})
        member.after_a_while()
    expected = [f"{name}: {key}" for name in NODES for key in ("down.web1 down.web2", "raid.node1")]
    assert sorted((tmp_path / "keys").read_text().splitlines()) == expected


def test_crash_is_also_reported_by_the_peer(tmp_path: Path) -> None:
    own, peer = (Member(tmp_path, name) for name in NODES)
    own.node.answer("systemctl", "show", "echo Id=kc-vm@web1.service; echo NRestarts=1")
    own.run()
    assert events(own, peer, 130) == ["wrong"]


def test_many_flapping_guests_with_open_alarms_cause_no_second_message(notifier: Notifier) -> None:
    guests = [f"web{number}" for number in range(1, 10)]
    notifier.node.add_guests(len(guests))
    notifier.stop(*guests)
    assert notifier.after_a_while()
    for series in (notifier.node.run / "series").glob("down.*"):
        series.write_text(series.read_text().replace("1 1 ", "1 5 ", 1))
    notifier.run()
    assert "and 6 more" in (notifier.node.run / "local/wrong/restless").read_text()
    assert notifier.after_a_while() == []

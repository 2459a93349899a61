"""Commands on the peer. A local shell plays ssh."""

from unittest.mock import Mock

import pytest

from kisscluster.backup.store import contents
from kisscluster.base import clock
from kisscluster.base.run import Completed
from kisscluster.cluster import peer_ssh
from kisscluster.cluster.decide.facts import Links
from tests.unit.facts import DEAD
from tests.unit.files_node import FilesNode


def ask(node1: FilesNode, monkeypatch: pytest.MonkeyPatch, reachable: str, line: str) -> Completed:
    ssh = f'test "$0" = root@{reachable} || {{ echo "no route to $0" >&2; exit 255; }}; eval "$1"'
    monkeypatch.setattr(peer_ssh, "SSH_COMMAND", ["sh", "-c", ssh])
    return peer_ssh.ask_peer(node1.local, line, clock.monotonic() + 60)


def test_command_reaches_the_peer_over_the_lan_if_the_storage_link_is_down(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    assert ask(node1, monkeypatch, "192.0.2.12", "echo hello; exit 3") == Completed(3, "hello\n", "")


def test_unreachable_peer_gives_the_ssh_error_of_each_address(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    errors = "no route to root@10.0.0.2; no route to root@192.0.2.12; no route to root@node2"
    assert ask(node1, monkeypatch, "nothing", "true") == Completed(255, "", errors)


def test_ssh_that_fails_silently_gives_its_exit_status(node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peer_ssh, "SSH_COMMAND", ["sh", "-c", "exit 255"])
    assert peer_ssh.ask_peer(node1.local, "true", clock.monotonic() + 60).message == "ssh exited with 255"


def test_ssh_tries_the_lan_first_while_only_it_carries_heartbeats(node1: FilesNode) -> None:
    node1.facts({"links": str(Links(storage=False))})
    assert peer_ssh.addresses(node1.local) == ["192.0.2.12", "10.0.0.2", "node2"]


def test_peers_store_is_read_over_the_lan_if_the_storage_link_is_down(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    node1.facts({"links": str(Links(storage=False))})
    monkeypatch.setattr(peer_ssh, "SSH_COMMAND", ["sh", "-c", 'eval "$1"'])
    assert contents.of_peer(node1.local, Mock(on_peer=str)) == "192.0.2.12"


def test_ssh_does_not_try_the_host_name_of_a_dead_peer(node1: FilesNode) -> None:
    node1.facts({"links": str(DEAD)})
    assert peer_ssh.addresses(node1.local) == ["10.0.0.2", "192.0.2.12"]

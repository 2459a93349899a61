"""What kc-status reports about the peer's machine."""

import subprocess
from pathlib import Path

import pytest

from kisscluster.base.secret import read_secret
from kisscluster.monitoring.status.peer_problems import cards, duplicates, version


@pytest.mark.parametrize(("mine", "peers", "text", "command", "there"), [
    ("0.2", "0.1", "0.2 on this node, 0.1 on the peer", "0.2", True),
    ("0.2", "0.10", "0.2 on this node, 0.10 on the peer", "0.10", False),
    ("0.2", "0.2.1", "0.2 on this node, 0.2.1 on the peer", "0.2.1", False),
])
def test_status_advises_upgrading_the_node_with_the_older_version(
        mine: str, peers: str, text: str, command: str, there: bool) -> None:
    found = version(mine, peers)
    assert found.text == f"the nodes run different versions of KISScluster: {text}"
    assert found.command == f"apt install ./kisscluster_{command}_all.deb" and bool(found.there) == there


def test_peers_network_card_is_reported_only_if_it_answers_while_the_peer_is_off() -> None:
    assert cards({"production": "52:54:00:00:00:01", "storage": ""}) == []
    [found] = cards({"production": "52:54:00:00:00:01 always", "storage": "52:54:00:00:00:02"})
    assert "on the LAN" in found.text


def test_command_suggested_for_a_duplicate_node_sends_the_new_secret_over_the_storage_link() -> None:
    """The peer's name may resolve to the duplicate machine."""
    found = duplicates("02:00:00:00:00:01 as node2 on the LAN", "/etc/a", "node2", "10.0.0.2", True)
    assert "02:00:00:00:00:01 as node2" in found.text
    assert "ssh -o HostKeyAlias=node2 10.0.0.2 " in found.command
    assert " node2" not in found.command
    assert not duplicates("", "/etc/a", "node2", "10.0.0.2", False).command


@pytest.mark.parametrize("lets_in", [True, False])
def test_command_suggested_for_a_duplicate_node_replaces_the_secret_on_both_nodes_or_on_neither(
        tmp_path: Path, lets_in: bool) -> None:
    """Root's shell on the peer prints a greeting, which scp does not survive."""
    ssh = 'for line; do :; done; echo Welcome; cd ../node2 && exec sh -c "$line"' if lets_in else "exit 255"
    for name, script in (("ssh", ssh), ("systemctl", "touch restarted")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    nodes = [tmp_path / "node1", tmp_path / "node2"]
    for node in nodes:
        node.mkdir()
        (node / "secret").touch(0o600)
        (node / "secret").write_text("old" * 20)
    command = duplicates("it", "secret", "node2", "10.0.0.2", True).command
    done = subprocess.run(command, shell=True, cwd=nodes[0], env={"PATH": f"{tmp_path}:/usr/bin:/bin"})
    [key] = {read_secret(str(node / "secret")) for node in nodes}
    assert {not done.returncode, key != b"old" * 20, *((node / "restarted").exists() for node in nodes)} == {lets_in}

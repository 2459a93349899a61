"""What kc-status says of the peer's machine."""

import subprocess
from pathlib import Path

import pytest

from kisscluster.base.secret import read_secret
from kisscluster.monitoring.status.peer_problems import OLD, cards, duplicates, version


@pytest.mark.parametrize(("mine", "peers", "text", "command", "there"), [
    ("0.2", OLD, "0.2 on this node, older than 0.2 on the peer", "0.2", True),
    ("0.2", "0.1", "0.2 on this node, 0.1 on the peer", "0.2", True),
    ("0.2", "0.10", "0.2 on this node, 0.10 on the peer", "0.10", False),
    ("0.2", "0.2.1", "0.2 on this node, 0.2.1 on the peer", "0.2.1", False),
])
def test_the_older_one_is_to_be_upgraded(mine: str, peers: str, text: str, command: str, there: bool) -> None:
    told = version(mine, peers)
    assert told.text == f"the nodes run different versions of KISScluster: {text}"
    assert told.command == f"apt install ./kisscluster_{command}_all.deb" and bool(told.there) == there


def test_only_a_card_that_answers_for_a_machine_that_is_off_is_told() -> None:
    assert cards({"production": "52:54:00:00:00:01", "storage": ""}) == []
    [told] = cards({"production": "52:54:00:00:00:01 always", "storage": "52:54:00:00:00:02"})
    assert "on the production network" in told.text


def test_a_new_secret_goes_to_the_peer_by_the_storage_cable() -> None:
    """Its name may lead to the other machine that has it."""
    told = duplicates("02:00:00:00:00:01 as node2 on the production network", "/etc/a", "node2", "10.0.0.2", True)
    assert "02:00:00:00:00:01 as node2" in told.text
    assert "ssh -o HostKeyAlias=node2 10.0.0.2 " in told.command
    assert " node2" not in told.command
    assert not duplicates("", "/etc/a", "node2", "10.0.0.2", False).command


@pytest.mark.parametrize("lets_in", [True, False])
def test_both_nodes_get_the_new_secret_or_none(tmp_path: Path, lets_in: bool) -> None:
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

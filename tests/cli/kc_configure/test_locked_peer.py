"""kc-configure reaches the peer by ssh, or works without a peer that is dead."""

import json

import pytest

from kisscluster.toolkit import peer_lock
from tests.cli.configure_pair import ConfigurePair

pytestmark = pytest.mark.long


def test_configure_uses_the_peers_host_name_if_ssh_does_not_know_its_addresses(pair: ConfigurePair) -> None:
    """On a pair installed by hand, the administrator has typed `ssh node2 true`, and never an address."""
    for address in ("10.0.0.2", "192.0.2.12"):
        (pair.base / f"strange.{address}").touch()
    done = pair.call("kc-configure")
    assert done.returncode == 0 and len(pair.heads()) == 1, done.stderr
    there = json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]["node2"]
    assert there["ansible_host"] == "node2"
    assert pair.git(pair.work, "config", "--get-all", "remote.origin.pushurl").endswith(f"//root@node2{pair.bare}")


def test_configure_works_without_a_dead_peer_and_updates_it_later(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.down("10.0.0.2", "192.0.2.12")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 0 and done.stdout.startswith("nodes=node1 ") and "node2 is unreachable" in done.stderr
    assert list(json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]) == ["node1"]
    assert len(pair.heads()) == 2
    pair.down()
    assert pair.call("kc-configure").returncode == 0
    assert len(pair.heads()) == 1 and (pair.peer_work / "vm/web1.yml").read_text() == "memory: 65\n"


def test_first_configure_works_while_the_peer_is_down_and_updates_it_later(pair: ConfigurePair) -> None:
    pair.down("10.0.0.2", "192.0.2.12")
    assert pair.call("kc-configure").returncode == 0
    pair.down()
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


def test_configure_uses_the_lan_when_the_storage_link_is_down(pair: ConfigurePair) -> None:
    pair.down("10.0.0.2")
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert "192.0.2.12" in (pair.run / "inventory.json").read_text()


def test_configure_fails_if_the_peer_is_alive_but_ssh_fails(pair: ConfigurePair) -> None:
    pair.down("10.0.0.2", "192.0.2.12", "node2")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and not pair.playbook_runs()
    assert "ssh: 10.0.0.2: no route; ssh: 192.0.2.12: no route" in done.stderr


def test_configure_fails_if_ssh_to_the_peer_connects_and_hangs(
        pair: ConfigurePair, monkeypatch: pytest.MonkeyPatch) -> None:
    """That happens when the peer's system disk hangs."""
    monkeypatch.setattr(peer_lock, "PEER_TIMEOUT", 0.5)
    (pair.base / "bin/ssh").write_text("#!/bin/sh\nexec sleep 1000\n")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "node2 is alive, but ssh to it fails: ssh connects, but hangs\n" in done.stderr
    assert not pair.playbook_runs()

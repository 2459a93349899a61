"""kc-configure with a peer that is dead, older, or hard to reach."""

import json

import pytest

from kisscluster.toolkit import peer_ssh
from tests.cli.configure_pair import ConfigurePair
from tests.cli.node import put

QUORUM = """\
#!/bin/sh
case $3 in */peer/run) other={base}/run ;; *) other={base}/peer/run ;; esac
echo new > $3/local/config
setsid sh -c "sleep 0.5; echo new > $other/peer/local/config" >/dev/null 2>&1 &
"""


def test_configure_reaches_a_peer_that_ssh_knows_only_by_name(pair: ConfigurePair) -> None:
    """On a pair installed by hand, the administrator has typed `ssh node2 true`, and never an address."""
    for address in ("10.0.0.2", "192.0.2.12"):
        (pair.base / f"strange.{address}").touch()
    done = pair.call("kc-configure")
    assert done.returncode == 0 and len(pair.heads()) == 1, done.stderr
    there = json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]["node2"]
    assert there["ansible_host"] == "node2"
    assert pair.git(pair.work, "config", "--get-all", "remote.origin.pushurl").endswith(f"//root@node2{pair.bare}")


@pytest.mark.parametrize(("version", "brief"), [("0.2", ""), ("0.3", "kisscluster.pair.brief")])
def test_configure_uses_the_playbook_of_an_older_peer(pair: ConfigurePair, version: str, brief: str) -> None:
    collection = pair.base / "peer/root/usr/share/ansible/collections/ansible_collections/kisscluster/pair"
    put(collection / ("plugins/callback/brief.py" if brief else "README.md"), "")
    put(collection / "galaxy.yml", version)
    pair.facts({"peer/local/version": version})
    pair.set_playbook("cat $ANSIBLE_COLLECTIONS_PATH/*/*/pair/galaxy.yml; echo $ANSIBLE_STDOUT_CALLBACK")
    done = pair.call("kc-configure")
    assert done.returncode == 0
    assert done.stderr.endswith(f"node2 has KISScluster {version}, so its playbook is used\n{version}\n{brief}\n")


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


def test_first_run_works_without_the_peer_and_updates_it_later(pair: ConfigurePair) -> None:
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
    monkeypatch.setattr(peer_ssh, "PEER_TIMEOUT", 0.5)
    (pair.base / "bin/ssh").write_text("#!/bin/sh\nexec sleep 1000\n")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "node2 is alive, but ssh to it fails: ssh connects, but hangs\n" in done.stderr
    assert not pair.playbook_runs()


def test_configure_waits_until_both_nodes_report_the_same_configuration(pair: ConfigurePair) -> None:
    """Until then, kc-status would report that the configurations differ."""
    facts = [pair.base / run / name for run in ("run", "peer/run") for name in ("local/config", "peer/local/config")]
    for fact in facts:
        fact.parent.mkdir(parents=True, exist_ok=True)
        fact.write_text("old\n")
    stub = pair.base / "bin/kc-quorum"  # it plays the heartbeat too
    stub.write_text(QUORUM.format(base=pair.base))
    stub.chmod(0o755)
    done = pair.call("kc-configure")
    assert done.returncode == 0 and "differs" not in done.stderr
    assert [fact.read_text() for fact in facts] == ["new\n"] * 4

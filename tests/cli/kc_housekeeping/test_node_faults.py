"""kc-housekeeping finds the faults of its own node, and kc-status shows them."""

import os
from unittest import mock

from kisscluster.base.config import load
from kisscluster.base.secret import heartbeat_digest
from tests.cli.node import FakeNode
from tests.cli.situations import make_old


def test_periodic_check_reports_a_kc_heartbeat_with_old_settings_and_a_world_readable_secret(node: FakeNode) -> None:
    file, secret = node.etc / "kisscluster.conf", node.etc / "secret"
    secret.write_text("a" * 40)
    secret.chmod(0o600)
    with mock.patch.dict(os.environ, node.environment()):
        node.facts({"works_with": heartbeat_digest(load(str(file)), b"a" * 40)})
    node.tick()
    assert not list((node.run / "local").glob("wrong/*"))
    file.write_text(file.read_text().replace("ping = 192.0.2.1", "ping = 192.0.2.99"))
    node.tick()
    output = node.call("kc-status").stdout
    assert "! pair: kc-heartbeat works with an older configuration or secret [heartbeat]\n    ssh node2 cat " in output
    secret.chmod(0o644)
    node.tick()
    output = node.call("kc-status").stdout
    assert f"mode 0644: expected 0600, nobody but root may read it [secret]\n    chmod 0600 {secret}" in output


def test_node_that_cannot_write_its_state_folder_gives_up_its_guests(node: FakeNode) -> None:
    """They go to the peer, unless the peer has the same problem."""
    assert node.tick().stdout.startswith("decision=home")
    node.lib.rename(node.base / "gone")
    assert node.tick().stdout.startswith("decision=home"), "it may be a passing fault"
    make_old(node.run / "local/wrong/state")
    done = node.tick()
    assert done.stdout.startswith("decision=none reason='node1 cannot start any guest"), done
    assert f"! pair: {node.lib} cannot be used: No such file or directory [state]\n" in node.call("kc-status").stdout
    node.facts({"peer/local/wrong/state": "/var/lib/kisscluster is read-only [readonly /var/lib/kisscluster]"})
    make_old(node.run / "peer/local/wrong/state")
    assert node.tick().stdout.startswith("decision=home reason='one of the nodes cannot start any guest'")
    output = node.call("kc-status").stdout
    assert "! node2: /var/lib/kisscluster is read-only; its disk is probably failing: " in output

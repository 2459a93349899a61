"""The pair's identifier."""

import hashlib
from pathlib import Path

import pytest

from kisscluster.backup.pair_id import pair_id, store_pair_id
from kisscluster.cluster.act.votes import merge_flags
from tests.cli.node import DEAD, HEALTHY
from tests.unit.files_node import FilesNode


def test_upgraded_pair_keeps_the_identifier_of_its_labels_when_its_secret_changes(node1: FilesNode) -> None:
    secret, released = Path(node1.local.config.secret), f"demo.{hashlib.sha256(b'backup first').hexdigest()[:8]}"
    secret.write_text("first\n")
    store_pair_id(node1.call, node1.local)
    secret.write_text("second\n")
    store_pair_id(node1.call, node1.local)
    assert pair_id(node1.local) == released


@pytest.mark.parametrize("links", [DEAD, HEALTHY.replace("starting=no", "starting=yes")])
def test_new_machine_waits_for_its_peer_and_then_keeps_that_identifier(node1: FilesNode, links: str) -> None:
    Path(node1.local.config.secret).write_text("new")
    node1.facts({"links": links})
    store_pair_id(node1.call, node1.local)
    node1.facts({"peer/local/pair": "yes 1 a.00000000"})
    merge_flags(node1.call, node1.local)
    for name in ("peer/local/pair", "local/pair"):
        node1.run.remove(name)
    assert pair_id(node1.local) == "a.00000000"

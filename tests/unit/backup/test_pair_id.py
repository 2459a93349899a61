"""The pair's identifier."""

import hashlib
from pathlib import Path

import pytest

from kisscluster.backup.pair_id import pair_id, store_pair_id
from kisscluster.cluster.act.votes import merge_flags
from kisscluster.configure.act import Actor
from kisscluster.configure.decide.steps import Define
from tests.cli.node import DEAD, HEALTHY
from tests.unit.files_node import FilesNode


@pytest.mark.parametrize("file", ["etc/vm/db.conf", "lib/past/backup/old", "lib/pair.saved"])
def test_upgraded_pair_keeps_the_identifier_of_its_labels_when_its_secret_changes(node1: FilesNode, file: str) -> None:
    node1.put(file, "")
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


def test_new_pair_with_a_lost_pairs_secret_has_an_identifier_of_its_own(node1: FilesNode) -> None:
    Path(node1.local.config.secret).write_text("first")
    Actor(node1.call, node1.local).take(Define("node = node1", guest="web1"))  # before any timer
    drawn = pair_id(node1.local)
    assert pair_id(node1.local) == drawn != f"demo.{hashlib.sha256(b'backup first').hexdigest()[:8]}"


@pytest.mark.parametrize(("mine", "peers"), [("1", "2"), ("2", "1")])
def test_nodes_that_have_drawn_at_once_agree(node1: FilesNode, mine: str, peers: str) -> None:
    node1.facts({"local/pair": f"yes 1 a.0000000{mine}", "peer/local/pair": f"yes 1 a.0000000{peers}"})
    assert pair_id(node1.local) == "a.00000002"


def test_new_machine_draws_nothing_beside_a_peer_that_may_have_guests(node1: FilesNode) -> None:
    Path(node1.local.config.secret).write_text("first")
    node1.facts({"local/config": "11", "peer/local/config": "22"})
    store_pair_id(node1.call, node1.local)
    assert not node1.run.has("local/pair")

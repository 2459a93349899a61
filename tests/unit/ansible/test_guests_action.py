"""The action plugin of the role vms: the files where Ansible runs, and a node that is lost."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Any

import pytest

from ansible.errors import AnsibleConnectionFailure
from tests.lab import playbook
from tests.unit.configure.model import Pair


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    made = Pair(tmp_path)
    made.define("a")
    return made


def test_playbook_names_the_folder_of_guest_definitions_if_it_is_missing(pair: Pair) -> None:
    shutil.rmtree(pair.folder / "vm")
    assert pair.refusal().startswith(f"{pair.folder}/vm: not found") and not pair.run().done


def test_guest_definition_that_is_a_pipe_a_broken_link_or_too_large_is_refused(pair: Pair) -> None:
    os.mkfifo(pair.folder / "vm/pipe.yml")
    (pair.folder / "vm/link.yml").symlink_to("none")
    (pair.folder / "vm/large.yml").write_text("#" * (2 << 20))
    done = pair.run()
    assert done.errors == [f"vm/{name}.yml: expected a file of at most 1 MiB" for name in ("large", "link", "pipe")]
    assert pair.node1.conf("a")


def test_playbook_changes_no_node_if_it_cannot_save_the_allocated_ports_and_minors(pair: Pair) -> None:
    (pair.folder / "numbers.yml.new").mkdir()
    assert pair.refusal() == f"{pair.folder}/numbers.yml.new: Is a directory"


def test_playbook_stops_on_both_nodes_when_one_becomes_unreachable(pair: Pair) -> None:
    def ask(node: str, verb: str, request: object) -> dict[str, Any]:
        if (node, verb) == ("node2", "take"):
            raise AnsibleConnectionFailure("no route")
        return pair.ask(node, verb, request)

    done = playbook.play(ask, ["node1", "node2"], pair.folder)
    assert done.errors == ["node2: it is no longer reachable: run kc-configure again when it is back"]
    assert done.done and not pair.node1.conf("a")

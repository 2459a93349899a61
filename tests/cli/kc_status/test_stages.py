"""kc-status shows a migration's stage in plain words, and --json keeps the released ones."""

import json

import pytest

from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode


@pytest.mark.parametrize(("record", "text"), [
    ("asked", "migrating: preparing"), ("moving: 5 MiB left", "migrating: 5 MiB left"), (None, "migrating"),
    ("handed over", "migrating: switchover"), ("failed: it took too long", "migration failed: it took too long"),
])
def test_stage_of_a_migration_is_reworded_only_for_people(node: FakeNode, record: str | None, text: str) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": "", "local/outgoing/web1": "go", "migration/web1": record})
    assert f"  {text}\n" in node.call("kc-status").stdout
    assert json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["moving"] == (record or "is moved")

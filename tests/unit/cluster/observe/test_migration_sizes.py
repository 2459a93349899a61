"""The link's speed and a guest's weight, from state files in any condition."""

import os
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.decide.migration.duration import GIGABIT, Link, Weight
from kisscluster.cluster.observe import migration_sizes
from kisscluster.cluster.observe.migration_sizes import LinkRecord, Sample, link, weight

VM = cast(Any, SimpleNamespace(name="web1", memory=4096))
SAMPLED = Weight(4096, 1000, 0.4, 20, 300)


def node(folder: Path, files: dict[str, object]) -> Any:
    run = State(str(folder))
    for name, value in files.items():
        run.write(name, str(value))
    return SimpleNamespace(run=run)


@pytest.mark.parametrize(("files", "expected"), [
    ({}, Link(GIGABIT, 0)),
    ({"link": LinkRecord(10000)}, Link(10 * GIGABIT, 0)),
    ({"link": LinkRecord(10000, 11.5), "local/zstd": 250, "peer/local/zstd": 90}, Link(11.5, 250)),
    ({"local/zstd": 250}, Link(GIGABIT, 0)),
    ({"link": "nan inf", "local/zstd": "-1", "peer/local/zstd": 90}, Link(GIGABIT, 0)),
    ({"link/folder": ""}, Link(GIGABIT, 0)),
])
def test_link_speed_is_read_from_state_files_or_defaults_to_a_gigabit(
        files: dict[str, object], expected: Link, tmp_path: Path) -> None:
    assert link(node(tmp_path, files)) == expected


@pytest.mark.parametrize(("files", "expected"), [
    ({}, Weight(4096, 4096)),
    ({"vm/web1/pid": 7}, Weight(4096, 1500)),
    ({"vm/web1/pid": 7, "weight/web1": Sample(7, 1200, SAMPLED)}, SAMPLED._replace(used=1300)),
    ({"vm/web1/pid": 7, "weight/web1": Sample(7, 2000, SAMPLED)}, SAMPLED),
    ({"vm/web1/pid": 7, "weight/web1": Sample(6, 1200, SAMPLED)}, Weight(4096, 1500)),
    ({"vm/web1/pid/unreadable": "", "weight/web1": Sample(7, 1200, SAMPLED)}, SAMPLED._replace(used=1300)),
    ({"vm/web1/pid": "../self", "weight/web1": "7 1 2"}, Weight(4096, 4096)),
], ids=["nothing", "no sample", "grown", "swapped out", "restarted", "not root", "damaged"])
def test_guests_used_memory_is_estimated_from_the_last_sample_and_qemus_resident_size(
        files: dict[str, object], expected: Weight, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(migration_sizes, "resident", lambda pid: 1500 if pid == 7 else 0)
    assert weight(node(tmp_path, files), VM) == expected


def test_measured_resident_size_grows_by_the_memory_that_a_process_allocates() -> None:
    before, held = migration_sizes.resident(os.getpid()), b"x" * (64 << 20)
    assert migration_sizes.resident(os.getpid()) - before == pytest.approx(len(held) >> 20, abs=8)
    assert migration_sizes.resident(0) == 0

"""The work for a store grows no faster than the store."""

import json
import resource
from pathlib import Path

import pytest

from kisscluster.backup.store.label import Label
from kisscluster.hypervisor.hardware import identity
from tests.cli.node import put
from tests.cli.small_pair import SmallPair
from tests.cli.stores import nights


def pair_with(base: Path, kind: str, count: int) -> SmallPair:
    """All backups are of one guest, and a tenth is surplus. restic is a stub, so only our own work counts."""
    store = base / "store"
    pair, snapshots = SmallPair(base, store), []
    pair.create("web1", f"backups = {count * 9 // 10}\nbackup_keep = 8 weeks, 12 months")
    owner = "demo.0123abcd"
    pair.node.facts({"local/pair": f"yes 1 {owner}"})
    for serial, name in enumerate(nights("2020-06-09", count)):
        label = "" if kind == "0.4" else str(Label(name, owner, identity("web1"), serial))
        if kind == "restic":
            tags = [name, "bytes=1", label]
            snapshots.append({"id": f"{serial:08}" * 8, "tree": "", "paths": ["/web1.tar"], "tags": tags})
        else:
            put(store / (f"{name}.tar.zst" if kind == "ssh" else f"{name}/web1.yml"), f"# {label}")
    put(base / "snapshots", json.dumps(snapshots))
    put(pair.node.etc / "backup.password", "test")
    pair.program("restic", f"#!/bin/sh\ncase $* in *snapshots*) cat {base}/snapshots ;; esac")
    prefix = {"ssh": "nas:", "restic": "restic:"}.get(kind, "")
    pair.configure(f"backup = {prefix}{store}")
    return pair


def seconds(pair: SmallPair, count: int) -> float:
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    assert pair.must("kc-restore").stdout.count("web1_") == count
    assert pair.must("kc-backup", "--prune", "web1").stderr.count("deleted") == count // 10
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


@pytest.mark.rare
@pytest.mark.parametrize("kind", ["folder", "0.4", "ssh", "restic"])
def test_listing_and_pruning_5000_backups_take_at_most_twelve_times_the_work_of_500(tmp_path: Path, kind: str) -> None:
    few, many = (seconds(pair_with(tmp_path / str(count), kind, count), count) for count in (500, 5000))
    print(f"{kind}: {few:.2f} s and {many:.2f} s of processor time: {many / few:.1f} times")
    assert many <= 12 * few

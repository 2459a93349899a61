"""Valid changes that deserve a warning."""

import os
import shutil
import subprocess
from tempfile import TemporaryDirectory

import pytest

from kisscluster.configure.decide.facts import OWN_TAG, Data, Disk
from kisscluster.configure.decide.steps import CreateDisk, EnlargeDisk
from tests.unit.configure.model import Pair
from tests.unit.configure.planned import WEB, empty_nodes, planned, request_for


@pytest.mark.parametrize(("disks", "warnings"), [("1M 5M 2M", 1), ("1M 2M 2M", 0), ("1M 5M 3M", 0), ("2M 2M", 0)])
def test_only_a_disk_inserted_before_another_causes_a_warning(pair: Pair, disks: str, warnings: int) -> None:
    pair.define("db", disks=["1M", "2M"])
    pair.apply()
    pair.define("db", disks=disks.split(), backup_skip=[1])
    assert ["disk 1 keeps its data" in note and "backup_skip" in note for note in pair.run().notes] == [True] * warnings


@pytest.mark.parametrize(("content", "warnings"), [("qcow2", 1), ("vmdk", 1), ("raw", 0)])
def test_image_of_another_format_that_is_named_raw_causes_a_warning(pair: Pair, content: str, warnings: int) -> None:
    file = f"{pair.base}/shop.img"
    subprocess.run(["qemu-img", "convert", "-O", content, pair.image("shop"), file], check=True)
    pair.define("shop", f"import: [{{file: {file}, format: raw}}]\ndisks: [4M]\n")
    assert [f"looks like {content}" in note for note in pair.run().notes] == [True] * warnings


@pytest.mark.parametrize(("mode", "warnings"), [(0o755, 1), (0o711, 1), (0o700, 0)])
def test_image_that_every_user_can_read_causes_a_warning(pair: Pair, mode: int, warnings: int) -> None:
    with TemporaryDirectory(dir="/tmp") as folder:
        file = shutil.copy(pair.image("shop"), folder)
        os.chmod(file, 0o644)
        os.chmod(folder, mode)
        pair.define("shop", f"import: {file}\ndisks: [4M]\n")
        assert ["every user of the node can read it" in note for note in pair.run().notes] == [True] * warnings


def db_plan(size: int, existing: int = 0):
    """Both in MiB. `existing`: the volume on node1."""
    nodes = empty_nodes(request_for({}))
    if existing:
        nodes[0].disks["/dev/vg0/db"] = Disk(existing << 20, 4 << 20, [OWN_TAG], data=Data.NEVER_WRITTEN)
    return planned({"db": WEB | {"disks": [f"{size}M"]}}, nodes=nodes)


def new_sizes(made) -> list[int]:
    assert not made.errors
    return [step.size >> 20 for one in made.rounds for step in one if isinstance(step, CreateDisk | EnlargeDisk)]


@pytest.mark.parametrize("existing", [0, 1028])
@pytest.mark.parametrize(("size", "volume"), [(6911, 6912), (6912, 7041), (7000, 7041), (7039, 7041), (7168, 7169)])
def test_new_or_enlarged_volume_avoids_a_size_at_which_drbd_forgets_changes(size, volume, existing) -> None:
    made = db_plan(size, existing)
    assert new_sizes(made) == [volume, volume] and not made.notes
    assert new_sizes(db_plan(size, -(-volume // 4) * 4)) == [volume]  # only node2 lacks it


def test_new_volume_avoids_such_a_size_if_lvm_would_round_it_up_to_one() -> None:
    nodes = empty_nodes(request_for({}))
    for node in nodes:
        node.extents["vg0"] = 100 << 20
    assert new_sizes(planned({"db": WEB | {"disks": ["6900M"]}}, nodes=nodes)) == [7041, 7041]


def test_new_copy_of_a_volume_of_such_a_size_gets_the_same_size() -> None:
    assert new_sizes(db_plan(7000, 7004)) == [7001]

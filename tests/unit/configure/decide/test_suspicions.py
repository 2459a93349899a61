"""Valid changes that deserve a warning."""

import os
import shutil
import subprocess
from tempfile import TemporaryDirectory

import pytest

from tests.unit.configure.model import Pair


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

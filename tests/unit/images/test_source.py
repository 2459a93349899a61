"""The files that make up an image. A copy watches all of them for changes."""

from pathlib import Path

from kisscluster.images.api import Request, layers
from kisscluster.images.source import Source
from tests.unit.images.samples import descriptor


def test_files_of_a_vmdk_snapshot_are_its_descriptor_and_data_and_then_those_of_its_parent(tmp_path: Path) -> None:
    (tmp_path / "top.vmdk").write_text(descriptor("vmfs", 'RW 8 VMFS "top.data"', parent="base.vmdk"))
    (tmp_path / "base.vmdk").write_text(descriptor("vmfs", 'RW 8 VMFS "base.data"'))
    request = Request(str(tmp_path / "top.vmdk"))
    source = Source(request, tuple(layers(request)))
    assert [Path(file.path).name for file in source.files] == ["top.vmdk", "top.data", "base.vmdk", "base.data"]
    assert source.top == source.files[0]

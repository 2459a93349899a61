"""The import path that the Ansible collection uses on a node of any release."""

from kisscluster.see.kernel import processor
from tests.unit.files_node import FilesNode


def test_import_path_used_by_the_released_ansible_collection_still_provides_the_processor_model(
        node1: FilesNode) -> None:
    node1.put("proc/cpuinfo", "vendor_id : GenuineIntel\nmodel name : Xeon\nflags : fpu\n\n")
    found = processor()
    assert found and (found.name, found.level) == ("Xeon", "plain")

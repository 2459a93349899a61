"""The checksums by which kc-status names the files that differ between the nodes."""

from kisscluster.base.state_names import Run
from kisscluster.cluster.for_tools.file_digests import facts_to_publish
from tests.unit.files_node import FilesNode


def test_checksums_of_files_are_published_only_while_the_nodes_configurations_differ(node1: FilesNode) -> None:
    node1.guest("web1")
    assert not any(facts_to_publish(node1.local, "mine").values()), "the peer has not reported yet"
    node1.facts({"peer/local/config": "mine"})
    assert not any(facts_to_publish(node1.local, "mine").values())
    node1.facts({"peer/local/config": "theirs"})
    facts = facts_to_publish(node1.local, "mine")
    assert facts[Run.CONF_FILE].keys() == {"all", "web1"} and not facts[Run.RES_FILE]


def test_edit_of_a_drbd_resource_file_changes_only_its_own_checksum(node1: FilesNode) -> None:
    node1.facts({"local/resources": "mine", "peer/local/resources": "theirs"})
    for name in ("web1", "web2"):
        node1.guest(name)
        node1.put(f"etc/drbd.d/{name}.res", "protocol C;")
    before = facts_to_publish(node1.local, "")[Run.RES_FILE]
    node1.put("etc/drbd.d/web2.res", "protocol A;")
    after = facts_to_publish(node1.local, "")[Run.RES_FILE]
    assert before["web1"] == after["web1"] and before["web2"].split()[0] != after["web2"].split()[0]

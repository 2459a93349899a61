"""kc-status on guests that could not start on a node."""

from tests.cli.node import FakeNode


def test_guest_that_could_not_start_is_reported_with_the_node_and_a_command(node: FakeNode) -> None:
    """The same cause on both nodes is one line. A stopped guest is not reported."""
    no_bridge, syntax = "there is no bridge br1 [bridge br1]", '"web2.res:4: Parse error"'
    node.facts({"local/unready/web1": no_bridge, "peer/local/unready/web1": no_bridge,
                "local/unready/web2": f"drbdadm: {syntax} [syntax]",
                "peer/local/unready/all": '"drbd.d/old.res:1: Parse error" [drbd old.res]',
                "peer/local/unready/web2": "it needs /srv/a.iso, which is not there [file /srv/a.iso]"})
    output = node.call("kc-status").stdout
    either = "could not start on either node: there is no bridge br1; type this on both nodes"
    assert f"! web1: {either} [unready]\n    ip -brief link" in output
    command = "editor /etc/drbd.d/web2.res && "
    assert f"! web2: could not start on node1: drbdadm: {syntax} [unready]\n    {command}" in output
    assert '! pair: drbdadm fails on node2: "drbd.d/old.res:1: Parse error"; type on node2 [drbdadm]\n' in output
    node.facts({"local/unready/web2": None, "local/stopped/web1": "yes 1"})
    output = node.call("kc-status").stdout
    assert "! web2: could not start on node2: it needs /srv/a.iso, which is not there; type on node2" in output
    assert "\n    scp -p node1:/srv/a.iso /srv/a.iso\n" in output
    assert "! web1" not in output


def test_status_reports_a_fault_that_blocks_all_guests_of_a_node_once_and_not_for_each_guest(node: FakeNode) -> None:
    """A guest gets its own line only for a different cause."""
    kvm = "it needs /dev/kvm, which is not there [kvm]"
    node.facts({"peer/local/wrong/qemu": f"this node cannot start any guest: {kvm}",
                "peer/local/unready/web1": kvm, "peer/local/unready/web2": "there is no bridge br1 [bridge br1]"})
    output = node.call("kc-status").stdout
    assert output.count("/dev/kvm, which is not there") == 1 == output.count("node2 cannot start any guest")
    assert "! web2: could not start on node2: there is no" in output
    node.facts({"peer/local/wrong/qemu": None})
    assert "! web1: could not start on node2: it needs /dev/kvm" in node.call("kc-status").stdout

"""Which ports are ours. tests/net/test_ports.py tries the rules."""

import pytest

from kisscluster.cluster.decide.port_rules import find_ports

RESOURCE = "resource {name} {{ {device}; on a {{ address ipv4 10.0.0.1:{port}; }} }}\n"


@pytest.mark.parametrize("device", ["device minor 7", "device /dev/drbd7", 'device "/dev/drbd_web1" minor 16007'])
def test_ports_of_a_guest_are_found_in_each_spelling(device: str) -> None:
    found = find_ports([RESOURCE.format(name='"web1"', device=device, port=7790)], ["web1"])
    assert found.addresses == {"10.0.0.1"} and found.mirrors == {7790} and found.migrations == {16007}


def test_foreign_resources_comments_and_impossible_ports_are_left_out() -> None:
    texts = [
        RESOURCE.format(name="new", device='handlers { fence-peer "/usr/bin/kc-fence-peer"; }', port=7790),
        RESOURCE.format(name="nfs", device="device minor 1", port=7791),
        "# " + RESOURCE.format(name="web1", device="device minor 2", port=7792),
        RESOURCE.format(name="web1", device="device minor 3", port=77930),
    ]
    found = find_ports(["".join(texts)], ["web1"])
    assert found.mirrors == {7790} and found.migrations == {16003}

"""kc-adjust --first-copy makes new disks usable while the peer is not installed."""

import pytest

from tests.cli.missing_peer import BLANK
from tests.cli.node import FakeNode, put


def new_disk(node: FakeNode, identifiers: str = "0000000000000004:0000000000000000") -> None:
    """web3 has no configuration yet."""
    node.drbd("web3", BLANK)
    node.answer("drbdadm", "get-gi", f"echo {identifiers}:0:0:0:0:0:0:0:0")
    node.answer("drbdadm", "primary", f"test -e {node.ahead('web3')} || exit 99")


def test_new_disk_on_a_single_node_is_marked_as_newer_before_its_forced_promotion(alone: FakeNode) -> None:
    new_disk(alone)
    before = alone.snapshot()
    assert alone.call("kc-adjust", "-n", "--first-copy", "web3").returncode == 0 and alone.snapshot() == before
    alone.called()
    done = alone.call("kc-adjust", "--first-copy", "web3")
    assert (done.returncode, done.stdout) == (0, "vm=web3 adjusted=yes\n"), done.stderr
    assert alone.called() == ["drbdadm get-gi web3", "drbdadm primary --force web3", "drbdadm secondary web3"]
    new_disk(alone, "5A1C7F0000000003:0000000000000004")
    assert alone.call("kc-adjust", "--first-copy", "web3").stdout == "vm=web3 adjusted=no\n"
    assert alone.called() == ["drbdadm get-gi web3"]


@pytest.mark.parametrize("identifiers", ["5A1C7F0000000002:0000000000000000", "no:identifier", "met"])
def test_adjust_first_copy_option_is_refused_for_a_used_disk_or_once_the_peer_has_been_heard(
        alone: FakeNode, identifiers: str) -> None:
    if identifiers == "met":
        new_disk(alone)
        put(alone.lib / "met", "0.3")
    else:
        new_disk(alone, identifiers)
    assert alone.call("kc-adjust", "--first-copy", "web3").returncode == 107
    assert alone.called() == ["drbdadm get-gi web3"] and not alone.ahead("web3").exists()

"""kc-outdate marks this node's copy as outdated after the peer has continued alone."""

import subprocess

import pytest

from tests.cli.drbd_states import (
    BOTH_SECONDARY,
    DISCONNECTED,
    FAILED_FROZEN,
    FROZEN,
    PEER_TOOK_OVER,
    PRIMARY,
    PRIMARY_ALONE,
)
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import change_in_kernel

YIELDED = {"yields/web1": "", "peer/ahead/web1": "",
           "peer/drbd/web1": PRIMARY_ALONE}


def test_outdate_disconnects_the_disk_first_and_checks_that_drbd_shows_it_as_outdated(node: FakeNode) -> None:
    node.facts(dict(YIELDED))
    node.answer("drbdadm", "dstate", "echo Outdated/DUnknown")
    done = node.call("kc-outdate", "web1")
    assert done.returncode == 0
    assert node.called() == ["drbdadm disconnect --force web1", "drbdadm outdate web1", "drbdadm dstate web1",
                             "drbdadm connect web1"]
    node.answer("drbdadm", "dstate", "echo UpToDate/DUnknown")
    assert node.call("kc-outdate", "web1").returncode == 69
    node.answer("drbdadm", "dstate", "exit 10")
    assert node.call("kc-outdate", "web1").returncode == 69


@pytest.mark.parametrize("change", ["ahead", "primary", "not yielded", "peer connected", "peer silent"])
def test_outdate_refuses_a_disk_that_may_have_the_newest_data(node: FakeNode, change: str) -> None:
    facts: dict[str, str | None] = dict(YIELDED)
    if change == "ahead":
        node.ahead("web1").touch()
    elif change == "primary":
        node.drbd("web1", FROZEN)
    elif change == "not yielded":
        facts["yields/web1"] = None
    elif change == "peer connected":
        facts["peer/drbd/web1"] = PRIMARY
    else:
        node.links(DEAD)
    node.facts(facts)
    done = node.call("kc-outdate", "web1")
    assert (done.returncode, node.called()) == (107, [])


def test_outdate_refuses_while_the_disk_has_unfinished_requests(node: FakeNode) -> None:
    node.facts(dict(YIELDED))
    proc = node.base / "proc"
    proc.write_text(proc.read_text().replace("lo:0", "lo:2", 1))
    done = node.call("kc-outdate", "web1")
    assert done.returncode == 75 and "unfinished requests" in done.stderr and node.called() == []


def test_outdate_refuses_while_the_heartbeat_is_stale(node: FakeNode) -> None:
    node.facts({**YIELDED, "alive": "1.0"})
    done = subprocess.run(node.argv("kc-outdate", "web1"), env=node.environment(), capture_output=True, text=True)
    assert (done.returncode, node.called()) == (75, []) and "silent" in done.stderr


def test_outdate_refuses_if_the_kernel_shows_a_newer_state_than_the_heartbeat(node: FakeNode) -> None:
    """The disk was promoted or connected since the heartbeat read it, so the peer's report is as old."""
    node.facts({**PEER_TOOK_OVER, "yields/web1": ""})
    for now, status in ((FROZEN, 107), (BOTH_SECONDARY, 75), (FAILED_FROZEN, 107)):
        change_in_kernel(node, now, DISCONNECTED)
        done = node.call("kc-outdate", "web1")
        assert (done.returncode, node.called()) == (status, []), now

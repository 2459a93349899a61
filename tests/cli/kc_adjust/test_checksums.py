"""kc-adjust makes the nodes agree on DRBD's checksums for resyncs."""

from pathlib import Path

import pytest

from tests.cli.drbd_states import DISCONNECTED
from tests.cli.node import FakeNode
from tests.cli.situations import change_in_kernel

OFF, ON = b"# K\xf6ln\ncommon { net { timeout 30; } }", b"# K\xf6ln\ncommon { net { csums-alg sha256; timeout 30; } }"
MET = "6,1,1,-;drbd web1: Handshake successful: Agreed network protocol version 101\n"
ONLY_HERE = MET + '3,2,2,-;drbd web1/0 drbdMINOR: Different csums-alg settings. me="sha256" peer=""\n'
ONLY_THERE = MET + '3,2,2,-;block drbdMINOR: Different csums-alg settings. me="" peer="sha256"\n'  # Linux 6.1


def adjust(node: FakeNode, log: str, *options: str) -> str:
    change_in_kernel(node, "StandAlone Secondary/Unknown UpToDate/DUnknown r", DISCONNECTED)
    (node.base / "kmsg").write_text(log.replace("drbdMINOR", (node.base / "by-res/web1/0").readlink().name))
    done = node.call("kc-adjust", *options, "web1", KC_KMSG=str(node.base / "kmsg"))
    assert done.returncode == 0
    return done.stderr


@pytest.fixture
def file(node: FakeNode) -> Path:
    (node.base / "root/etc/drbd.d").mkdir(parents=True, exist_ok=True)
    return node.base / "root/etc/drbd.d/global_common.conf"


@pytest.mark.parametrize(("before", "log", "after"), [
    pytest.param(ON, ONLY_HERE, OFF, id="the peer has none"),
    pytest.param(OFF, ONLY_THERE * 2, OFF, id="the peer may still yield"),
    pytest.param(OFF, ONLY_THERE * 3, ON, id="the peer does not yield"),
    pytest.param(ON, ONLY_HERE + MET, ON, id="connected since"),
    pytest.param(ON, ONLY_HERE.replace("MINOR", "999"), ON, id="another resource"),
    pytest.param(ON, ONLY_HERE.replace('""', '"md5"'), ON, id="the peer has its own")])
def test_refused_node_follows_its_peer(node: FakeNode, file: Path, before: bytes, log: str, after: bytes) -> None:
    file.write_bytes(before)
    adjust(node, log, "-n")
    assert file.read_bytes() == before
    assert ("csums-alg" in adjust(node, log)) == (after != before)
    assert file.read_bytes() == after and node.called()[-1] == "drbdadm adjust web1"


def test_node_still_connects_if_it_cannot_change_the_file(node: FakeNode, file: Path) -> None:
    file.mkdir()
    assert "global_common.conf failed: Is a directory" in adjust(node, ONLY_HERE)
    assert node.called() == ["drbdadm adjust web1"]


def test_changed_file_keeps_drbds_secret_private(node: FakeNode, file: Path) -> None:
    file.touch(0o600)
    file.write_text('common { net { csums-alg sha256; shared-secret "sesame"; } }')
    assert "sesame" not in adjust(node, ONLY_HERE, "-v")
    assert file.read_text() == 'common { net { shared-secret "sesame"; } }' and file.stat().st_mode & 0o777 == 0o600

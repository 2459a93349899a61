"""A guest's unit keeps the limits of its last start until systemctl replaces them."""

from unittest import mock

import pytest

from kisscluster.cluster.act import confine
from kisscluster.hypervisor import guest_mounts
from tests.cli.drbd_states import PRIMARY
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.node import FakeNode


@pytest.mark.parametrize(("keys", "earlier", "waits"), [
    pytest.param("", "network=yes", False, id="unchanged"),
    pytest.param("vnc = 127.0.0.1:1\n", "network=yes", True, id="new display"),
    pytest.param("extra = -no-reboot\n", "network=yes memory=yes", True, id="new extra"),
    pytest.param("", None, False, id="first start")])
def test_start_waits_for_systemctl_only_if_an_old_limit_would_harm_the_guest(
        node: FakeNode, keys: str, earlier: str | None, waits: bool) -> None:
    node.drbd("web1", PRIMARY)
    (node.base / "drbd11").touch()
    (node.base / "by-res/web1/0").unlink()
    (node.base / "by-res/web1/0").symlink_to("../../drbd11")
    node.facts({"confined/web1": earlier})
    node.answer("systemctl", "set-property", f"mkdir {node.base}/failed && exit 1")
    with (
        mock.patch.multiple(confine, own_cgroup=lambda: "/kc-vm@web1.service"),
        mock.patch.multiple(guest_mounts, bound=mock.DEFAULT, covered=mock.DEFAULT),
    ):
        done = direct_start(node, keys)
    called = node.called()
    assert done.returncode == 0 and called[-1].startswith("setpriv "), done.stderr
    assert len([line for line in called if "set-property" in line]) == (2 if waits else 1)
    assert "MemoryMax" not in "".join(called), "the administrator's own limit holds"
    assert ("its start is delayed" in done.stderr) == waits

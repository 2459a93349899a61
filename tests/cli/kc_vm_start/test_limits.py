"""A guest's unit keeps the limits of its last start until systemctl replaces them."""

from unittest import mock

import pytest

from kisscluster.cluster.act import confine
from kisscluster.hypervisor import guest_mounts
from tests.cli.drbd_states import PRIMARY
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.node import FakeNode


@pytest.mark.parametrize(("keys", "earlier", "old_mib", "waits"), [
    pytest.param("", "network=yes memory=yes", 2144, False, id="unchanged"),
    pytest.param("", "network=yes memory=yes", 2096, True, id="enlarged"),
    pytest.param("vnc = 127.0.0.1:1\n", "network=yes memory=yes", 2144, True, id="new display"),
    pytest.param("extra = -no-reboot\n", "memory=yes", 2144, True, id="new extra"),
    pytest.param("", None, 1024, False, id="limit of the administrator")])
def test_start_waits_for_systemctl_only_if_an_old_limit_would_harm_the_guest(
        node: FakeNode, keys: str, earlier: str | None, old_mib: int, waits: bool) -> None:
    node.drbd("web1", PRIMARY)
    (node.base / "drbd11").touch()
    (node.base / "by-res/web1/0").unlink()
    (node.base / "by-res/web1/0").symlink_to("../../drbd11")
    node.facts({"confined/web1": earlier})
    node.answer("systemctl", "set-property", f"mkdir {node.base}/failed && exit 1")
    with (
        mock.patch.multiple(confine, own_cgroup=lambda: "/kc-vm@web1.service", memory_max=lambda: str(old_mib << 20)),
        mock.patch.multiple(guest_mounts, bound=mock.DEFAULT, covered=mock.DEFAULT),
    ):
        done = direct_start(node, keys)
    called = node.called()
    assert done.returncode == 0 and called[-1].startswith("setpriv "), done.stderr
    assert len([line for line in called if "set-property" in line]) == (2 if waits else 1)
    assert ("its start is delayed" in done.stderr) == waits

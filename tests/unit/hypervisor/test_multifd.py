"""QEMU's settings for a compressed migration."""

from unittest import mock

from kisscluster.base.exits import Exit
from kisscluster.hypervisor import multifd
from kisscluster.hypervisor.json_lines import Refused


def test_multifd_counts_as_unavailable_and_raises_no_error_if_qemu_refuses_its_settings() -> None:
    qmp = mock.Mock()
    assert multifd.prepare(qmp)
    qmp.execute.side_effect = Refused(Exit.NO, "unknown parameter")
    assert not multifd.prepare(qmp)
    multifd.expect_speed(qmp, 250)
    multifd.disconnect(qmp)

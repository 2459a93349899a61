"""QEMU's settings for a compressed migration."""

from unittest import mock

from kisscluster.base.exits import Exit
from kisscluster.hypervisor import multifd
from kisscluster.hypervisor.json_lines import Refused


def test_qemu_without_multifd_settings_migrates_uncompressed_and_causes_no_error() -> None:
    qmp = mock.Mock()
    assert multifd.prepare(qmp)
    qmp.execute.side_effect = Refused(Exit.NO, "unknown parameter")
    assert not multifd.prepare(qmp)
    multifd.expect_speed(qmp, 250)
    multifd.disconnect(qmp)

"""QEMU's settings for a compressed migration."""

from unittest import mock

from kisscluster.base.exits import Exit
from kisscluster.hypervisor import multifd
from kisscluster.hypervisor.json_lines import Refused


def test_qemu_that_lacks_the_settings_causes_no_error_and_no_compression() -> None:
    qmp = mock.Mock()
    assert multifd.prepare(qmp)
    qmp.execute.side_effect = Refused(Exit.NO, "unknown parameter")
    assert not multifd.prepare(qmp)
    multifd.expect_speed(qmp, 250)
    multifd.disconnect(qmp)

"""The timeouts around the freeze of a guest. tests/cli freezes guests with kc-backup and kc-snapshot."""

from __future__ import annotations

import re

from kisscluster.backup.live_guest import LOCK_TIMEOUT, QMP_TIMEOUT
from kisscluster.hypervisor import agent
from tests.lint.project import ROOT


def test_stop_timeout_of_kc_night_leaves_time_to_thaw_a_guest() -> None:
    """The agent accepts the thaw only after it has frozen all file systems."""
    found = re.search(r"^TimeoutStopSec=(\d+)s$", (ROOT / "systemd/kc-night.service").read_text(), re.M)
    assert found and int(found[1]) >= agent.FREEZE_TIMEOUT + LOCK_TIMEOUT + QMP_TIMEOUT

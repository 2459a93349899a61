"""A backup for the tests of kc-prove."""

import pytest

from kisscluster.backup.verify import boot_verdict, kc_prove
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.node import FakeNode


@pytest.fixture
def backup(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> Backup:
    """Beside other tests, the guest may wait for a processor most of the time."""
    monkeypatch.setattr(boot_verdict, "is_starved", lambda *_: False)
    monkeypatch.setattr(kc_prove, "SCREEN_INTERVAL", 1.0)  # each boot ends with a wait for two equal screenshots
    return Backup(node)

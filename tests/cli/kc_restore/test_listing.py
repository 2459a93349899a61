"""kc-restore without an argument lists the backups."""

import json
import time
from pathlib import Path

import pytest

from kisscluster.backup.store.listing import DAY, HOUR, age_text
from tests.cli.kc_restore.two_stores import TwoStores
from tests.cli.node import DEAD, LOG_IN
from tests.cli.qemu_guest import MIB


def test_restore_without_arguments_lists_the_backups_of_both_nodes(stores: TwoStores, backup: Path) -> None:
    newer = stores.add(stores.there, 22, "web2")
    (stores.here / "web1_2026-13-45_020000").mkdir()
    done = stores.node.call("kc-restore", "--json")
    first, second = json.loads(done.stdout)["backups"]
    assert (first["vm"], first["backup"], first["where"]) == ("web1", backup.name, str(stores.here))
    assert abs(time.time() - 1797818400 - first["age"]) < 600 and 2 * MIB < first["size"] < 4 * MIB
    assert (done.returncode, second["backup"], second["where"]) == (0, newer, f"node2:{stores.here}")
    stores.block_ssh("*")
    done = stores.node.call("kc-restore")
    assert done.returncode == 69 and "node2: Connection timed out" in done.stderr and backup.name in done.stdout
    stores.node.links(DEAD)
    done = stores.node.call("kc-restore")
    assert done.returncode == 69 and "node2 is silent" in done.stderr and backup.name in done.stdout


@pytest.mark.parametrize(("seconds", "shown"), [
    (-2 * HOUR, "in the future"), (-60, "0 h"), (2 * DAY - 1, "47 h"), (2 * DAY, "2 days")])
def test_age_of_a_backup_is_listed_in_hours_and_from_two_days_on_in_days(seconds: int, shown: str) -> None:
    """The peer's clock may be a little ahead."""
    assert age_text(seconds) == shown


def test_backups_are_listed_with_an_error_if_their_sizes_take_too_long(
        stores: TwoStores, backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kisscluster.backup.store.untrusted.STALL_TIMEOUT", 1)
    program = stores.node.base / "bin/du"
    program.write_text("#!/bin/sh\nexec sleep 200\n")
    program.chmod(0o755)
    (stores.node.base / "bin/ssh").write_text(f"#!/bin/sh\n{LOG_IN}\n")
    done = stores.node.call("kc-restore")
    assert backup.name in done.stdout and done.returncode == 69 and "the sizes are not known" in done.stderr

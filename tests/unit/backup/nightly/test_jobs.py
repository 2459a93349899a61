"""What the records of the nightly jobs mean for a guest. tests/cli/test_kc_night.py runs whole nights."""

import time

import pytest

from kisscluster.backup.nightly import comparisons, job_history, jobs
from kisscluster.base.config import load_vm
from kisscluster.base.state_names import Var
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.node import FakeNode
from tests.cli.situations import call_and_node

DAY = 86400


@pytest.fixture
def local(node: FakeNode) -> LocalNode:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = /srv/backup\n{conf.read_text()}")
    return call_and_node(node)[1]


def record(local: LocalNode, kind: str, days_ago: float, text: str = "") -> None:
    local.state.write(Var.PAST.folder(kind) / "web1", f"{time.time() - days_ago * DAY:.0f} {text}".rstrip())


def test_backup_recorded_with_a_future_date_does_not_count_as_a_success(local: LocalNode) -> None:
    record(local, "backup", 1)
    assert job_history.last_success(local, "backup", "web1") == pytest.approx(time.time() - DAY, abs=600)
    record(local, "backup", -1)
    assert job_history.last_success(local, "backup", "web1") == 0


def test_boot_test_is_scheduled_only_for_a_guest_with_a_backup_and_before_its_disk_comparison(local: LocalNode) -> None:
    def kinds() -> list[str]:
        tasks = [task for _, task in jobs.proofs(local, [load_vm(local.config, "web1")])]
        return [task.kind for task in sorted(tasks, key=lambda task: task.rank)]

    assert kinds() == ["compare"]
    record(local, "backup", 1)
    assert kinds() == ["prove", "compare"]


def test_backup_store_needs_pruning_from_the_request_until_the_next_pruning(local: LocalNode) -> None:
    record(local, "prune", 3)
    record(local, "prune.wanted", 2)
    assert jobs.unpruned_since(local, "web1") == pytest.approx(time.time() - 2 * DAY, abs=600)
    record(local, "prune", 1)
    assert jobs.unpruned_since(local, "web1") == 0


def test_forgetting_that_one_disk_was_compared_keeps_the_record_of_the_guests_other_disks(local: LocalNode) -> None:
    record(local, "compare.once", 1, "0:800 1:80 100:16")
    comparisons.forget_compared(local, "web1", [1])
    found = job_history.read(local, "compare.once", "web1")
    assert found and found.text == "0:800 100:16"


def test_guest_whose_backups_never_booted_is_reported_with_the_reason_until_a_boot_test_passes(
        local: LocalNode) -> None:
    vm = load_vm(local.config, "web1")
    assert jobs.never_booted(local, vm) == "", "it has no backup"
    record(local, "backup", 3)
    assert jobs.never_booted(local, vm) == "not tested yet"
    record(local, "prove.bad", 2, "not proven: no login")
    assert jobs.never_booted(local, vm) == "no login"
    record(local, "prove", 1)
    assert jobs.never_booted(local, vm) == ""

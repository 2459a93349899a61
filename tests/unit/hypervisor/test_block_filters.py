"""A backup's job can end at any moment, also between two requests to QEMU."""

from typing import Any
from unittest import mock

from kisscluster.base.exits import Exit
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.json_lines import Refused


def test_backup_job_is_removed_from_qemu_even_if_it_ends_just_before_it_is_cancelled() -> None:
    jobs = [{"id": "kc-backup0", "status": "running"}]

    def request(command: str, arguments: dict[str, Any]) -> None:
        if command == "block-job-cancel":
            jobs[0] = {"id": "kc-backup0", "status": "concluded"}
            raise Refused(Exit.NO, "in state 'concluded' cannot accept command verb 'cancel'")
        if command == "job-dismiss":
            jobs.clear()

    qmp = mock.MagicMock(request=request, items=lambda command, **_: jobs[:] if command == "query-jobs" else [])
    qmp.__enter__.return_value = qmp
    block_filters.detach_backup(lambda: qmp)
    assert not jobs

"""Which guest an error in DRBD's files belongs to."""

from unittest import mock

import pytest

from kisscluster.base.run import Completed
from kisscluster.monitoring.rehearsal.drbdadm_errors import CONFIG_ERROR, refused
from kisscluster.monitoring.status.readiness import OTHER_FILES


@pytest.mark.parametrize(("message", "broken", "blamed"), [
    ("drbd.d/web1.res:3: Parse error", {"web1", "web2"}, {"web1", "web2"}),
    ("drbd.d/web2.res:7: conflicting use of IP", set(), {"web2"}),
    ("drbd.d/old.res:3: Parse error", set(), {OTHER_FILES}),
])
def test_drbdadm_error_is_attributed_to_the_guests_whose_files_cause_it(
        message: str, broken: set[str], blamed: set[str]) -> None:
    def query(*argv: str) -> Completed:
        fails = argv[-1] in {"sh-resources", *broken}
        return Completed(CONFIG_ERROR, "", message) if fails else Completed(0, "", "")

    assert set(refused(mock.Mock(query=query), ["web1", "web2"]) or ()) == blamed


def test_timeout_of_drbdadm_is_not_taken_for_an_error_in_a_resource_file() -> None:
    assert refused(mock.Mock(query=lambda *_: Completed(124, "", "")), ["web1"]) is None

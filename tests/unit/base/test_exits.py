"""Which errors are the node's fault."""

import errno
import os

import pytest

from kisscluster.base.exits import is_out_of_resources, is_out_of_space


@pytest.mark.parametrize(("message", "expected"), [
    ("qemu: cannot set up guest memory: Cannot allocate memory", True), ("/run: No space left on device", True),
    ("/srv/a.iso: No such file or directory", False)])
def test_lack_of_memory_or_space_is_recognised_in_a_message(message: str, expected: bool) -> None:
    assert is_out_of_resources(message) is expected


def test_full_disk_is_found_in_the_words_of_the_system_and_of_restic() -> None:
    assert is_out_of_space(f"/srv: {os.strerror(errno.ENOSPC)}") and is_out_of_space(os.strerror(errno.EDQUOT))
    assert is_out_of_space("write /srv/data: no space left on device") and not is_out_of_space("Permission denied")

"""Which errors are the node's fault."""

import pytest

from kisscluster.base.exits import is_out_of_resources


@pytest.mark.parametrize(("message", "expected"), [
    ("qemu: cannot set up guest memory: Cannot allocate memory", True), ("/run: No space left on device", True),
    ("/srv/a.iso: No such file or directory", False)])
def test_lack_of_memory_or_space_is_recognised_in_a_message(message: str, expected: bool) -> None:
    assert is_out_of_resources(message) is expected

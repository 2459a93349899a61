"""The limits of a guest's unit."""

from types import SimpleNamespace
from typing import Any

import pytest

from kisscluster.cluster.decide.confinement import parse, properties, wanted


def guest(vnc: str = "", extra: str = "") -> Any:
    return SimpleNamespace(vnc=vnc, extra=extra)


@pytest.mark.parametrize(("vm", "earlier", "expected"), [
    (guest(), "", "IPAddressDeny=any IPAddressAllow="),
    (guest("socket"), "", "IPAddressDeny=any IPAddressAllow="),
    (guest("127.0.0.1:1"), "", ""),
    (guest("127.0.0.1:1"), "network=yes memory=yes", "IPAddressAllow=any"),
    (guest(extra="-m 64G"), "network=no memory=no", "IPAddressAllow=any"),
    (guest(extra="-m 64G"), "folder=yes", "")])
def test_start_sets_the_limits_that_suit_the_guest_and_lifts_only_ours(vm: Any, earlier: str, expected: str) -> None:
    assert properties(vm, parse(earlier)) == expected.split()


@pytest.mark.parametrize(("vnc", "hidden"), [(":1", True), ("unix:/run/displays/web1", False), ("node1:1", False)])
def test_display_keeps_the_files_that_it_may_need(vnc: str, hidden: bool) -> None:
    assert ("files" in wanted(guest(vnc))) == hidden

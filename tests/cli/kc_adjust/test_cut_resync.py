"""A resync begins anew if its target has lost power, and a migration's receiver gives way to its sender.

The lines of get-gi have the form that drbdmeta prints.
"""

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED
from tests.cli.node import FakeNode, put

IDS = "0001000000000004:0000000000000000:7A1B6C2D3E4F5060:7A1A6C2D3E4F5060"
CUT, INTERRUPTED, COMPLETE = f"{IDS}:0:0:0:1:0:0:0", f"{IDS}:0:0:0:0:0:0:0", f"{IDS}:1:1:1:1:0:0:0"
NEW = "0000000000000004:0000000000000000:0000000000000000:0000000000000000:0:0:0:1:0:0:0"
ADJUST, ANEW = "drbdadm adjust web1", "drbdadm invalidate web1/7"


def has_volumes(node: FakeNode, first: str, second: str, state: str | None = None) -> None:
    """The scripts answer get-gi for the volumes 0 and 7."""
    if state:
        node.drbd("web1", state)
    else:
        node.facts({"drbd/web1": None, "peer/drbd/web1": DISCONNECTED})
        (node.base / "proc").write_text("")
    node.answer("drbdadm", "dump", "for host in 1 2; do echo '  volume 0 {'; echo '  volume 7 {'; done")
    node.answer("drbdadm", "sh-ll-dev", "echo /dev/sdb")
    node.answer("drbdadm", "get-gi", f"case $2 in */0) {first};; */7) {second};; *) {first}; {second};; esac")


def changes(node: FakeNode, status: int = 0) -> list[str]:
    assert node.call("kc-adjust", "web1").returncode == status
    return [line for line in node.called() if line.split()[1] in ("invalidate", "adjust")]


@pytest.mark.parametrize("state", [None, "Connected Secondary/Primary Diskless/UpToDate r"])
@pytest.mark.parametrize("first", [f"echo {COMPLETE}", "exit 20"], ids=["complete", "failed"])
def test_only_the_volume_that_went_off_in_a_resync_is_invalidated_before_it_is_attached(
        node: FakeNode, first: str, state: str | None) -> None:
    has_volumes(node, first, f"echo {CUT}", state)
    assert changes(node) == [ANEW, ADJUST]


@pytest.mark.parametrize("line", [INTERRUPTED, COMPLETE, NEW], ids=["interrupted", "complete", "new"])
def test_volume_is_left_alone_after_a_reboot_or_a_crash_outside_a_resync(node: FakeNode, line: str) -> None:
    has_volumes(node, f"echo {line}", f"echo {line}")
    assert changes(node) == [ADJUST]


def test_attached_disk_is_left_alone(node: FakeNode) -> None:
    has_volumes(node, f"echo {CUT}", f"echo {CUT}", BOTH_SECONDARY)
    assert changes(node) == [ADJUST]


def test_failed_volume_is_attached_while_another_is_resynced(node: FakeNode) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {CUT}", "Connected Secondary/Primary Diskless/UpToDate r")
    (node.base / "by-res/web1/7").symlink_to("/dev/drbd77")
    with (node.base / "proc").open("a") as proc:
        proc.write("\n77: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----\n")
    assert changes(node) == [ADJUST]


@pytest.mark.parametrize(("cache", "expected"), [("write through", [ADJUST]), ("write back", [ANEW, ADJUST])])
def test_resync_continues_on_a_disk_without_a_volatile_cache(node: FakeNode, cache: str, expected: list[str]) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {CUT}")
    queue = node.base / "root/sys/class/block/sdb/queue"
    queue.mkdir(parents=True)
    (queue / "write_cache").write_text(f"{cache}\n")
    assert changes(node) == expected


@pytest.mark.parametrize(("verb", "status"), [("invalidate", 20), ("get-gi", 124), ("dump", 124)])
def test_disk_stays_detached_if_its_resync_cannot_begin_anew(node: FakeNode, verb: str, status: int) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {CUT}")
    node.answer("drbdadm", verb, f"exit {status}")
    assert ADJUST not in changes(node, 69)


def gives_way(volume: int) -> list[str]:
    return [f"drbdadm apply-al web1/{volume}", f"drbdadm -- --force ::::::0 set-gi web1/{volume}"]


def edits(node: FakeNode, status: int = 0) -> list[str]:
    assert node.call("kc-adjust", "web1").returncode == status
    return [line for line in node.called() if line.split()[1] in ("apply-al", "--", "adjust")]


def test_receiver_of_a_migration_is_attached_as_a_former_secondary_and_only_once(node: FakeNode) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {COMPLETE}")
    put(node.lib / "arriving/web1", "")
    assert edits(node) == [*gives_way(0), *gives_way(7), ADJUST]
    assert edits(node) == [ADJUST]


def test_receiver_with_an_attached_disk_keeps_its_marker(node: FakeNode) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {COMPLETE}", BOTH_SECONDARY)
    put(marker := node.lib / "arriving/web1", "")
    assert edits(node) == [ADJUST] and marker.exists()


@pytest.mark.parametrize(("verb", "status"), [("apply-al", 20), ("--", 124)])
def test_receiver_stays_detached_until_it_has_given_way(node: FakeNode, verb: str, status: int) -> None:
    has_volumes(node, f"echo {COMPLETE}", f"echo {COMPLETE}")
    put(marker := node.lib / "arriving/web1", "")
    node.answer("drbdadm", verb, f"exit {status}")
    assert ADJUST not in edits(node, 69) and marker.exists()


def test_failed_volume_of_a_receiver_keeps_its_flag_and_holds_nothing_up(node: FakeNode) -> None:
    has_volumes(node, "exit 20", f"echo {COMPLETE}")
    put(node.lib / "arriving/web1", "")
    node.answer("drbdadm", "apply-al", '[ "$2" = web1/7 ] || exit 20')
    assert edits(node) == [gives_way(0)[0], *gives_way(7), ADJUST]

"""The events that kc-log finds in a real journal, and in entries of the commands, systemd and DRBD."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.base.node_names import Names
from kisscluster.monitoring.log import events, read_journal
from kisscluster.monitoring.log.events import ENDED, FAILED, HARMLESS, SHUTDOWN, STARTED, STOPPED, Boot, Entry, Event

REAL = (Path(__file__).parents[3] / "samples/journal").read_text()
BOOT = "4d0418f22abb4c34830107a00931b752"
NAMES = Names("node1", "node2")


def logged(program: str, text: str, **fields: str) -> Entry:
    """A journal entry from a command's unit."""
    unit = {"_SYSTEMD_UNIT": f"{program}.service", "_UID": "0", "_TRANSPORT": "stdout", "_PID": "77"}
    return {"SYSLOG_IDENTIFIER": program, "MESSAGE": text, "__REALTIME_TIMESTAMP": "0", **unit, **fields}


def by_systemd(number: str, unit: str, **fields: str) -> Entry:
    return logged("systemd", "", _PID="1", UNIT=unit, MESSAGE_ID=number, **fields)


def by_kernel(text: str) -> Entry:
    return logged("kernel", text, _TRANSPORT="kernel")


def by_guest(text: str, **fields: str) -> Entry:
    return logged("kc-vm", text, _SYSTEMD_UNIT="kc-vm@web1.service", **fields)


def shown(*entries: Entry) -> list[str]:
    found = events.of_node(NAMES, entries, {10: "web1", 11: "web2"})
    return [f"{event.vm}: {event.text}" + (f" x{event.times}" if event.times > 1 else "") for event in found]


def test_recorded_journal_is_read_as_one_boot_with_its_decisions_guest_starts_and_a_stop() -> None:
    """The sample is the output of kc-log's journalctl: a boot, a new guest, and its stop by an administrator."""
    found = read_journal.entries("\n".join(reversed(REAL.splitlines())))
    assert len(found) == len(REAL.splitlines()) - 1
    assert [(event.vm, event.text) for event in events.of_node(NAMES, found, {})] == [
        ("", "mlockall: Cannot allocate memory"),
        ("web1", "start requested: both nodes are well"),
        ("web1", "its QEMU runs"),
        ("", "each guest belongs on its home node: both nodes are well"),
        ("", "each guest belongs on its home node: the nodes' configuration differs"),
        ("shop", "start requested: the nodes' configuration differs"),
        ("shop", "its QEMU runs"),
        ("", "each guest belongs on its home node: both nodes are well"),
        ("shop", "DRBD asks, writes are frozen: Connected Primary/Secondary UpToDate/UpToDate r"),
        ("shop", "shutting down: a person stopped it"),
        ("shop", "did not shut down within 1 s, ending it"),
        ("shop", "its QEMU has ended"),
    ]
    assert read_journal.boots(REAL) == [Boot(BOOT, 1797855145.0, 1797855778.0, True)]


def test_log_shows_failovers_as_on_hold_after_a_node_stalls_but_not_after_kc_heartbeat_starts() -> None:
    why = "the heartbeat is starting, or this node stood still a moment ago"
    hold = logged("kc-quorum", f"kc-quorum: decision: hold: {why}")
    started = by_systemd(STARTED, "kc-heartbeat.service")
    assert shown(started, hold) == []
    assert shown(started, hold, hold) == shown(hold) == [f": guests stay where they are: {NAMES.put(why)}"]


@pytest.mark.parametrize(("entry", "line"), [
    (logged("kc-leave", "kc-quorum: decision: none: this node is leaving"),
     ": no guest belongs here: node1 is leaving"),
    (logged("kc-failover", "kc-failover: stop web1: a person stopped it"), "web1: shutting down: a person stopped it"),
    (logged("kc-failover", "kc-failover: web1: ahead: /var: No space left"), "web1: ahead: /var: No space left"),
    (logged("kc-failover", "kc-failover: systemctl: Connection refused"), ": systemctl: Connection refused"),
    (logged("kc-fence-peer", "web1: the peer continued without this node: resetting it"),
     "web1: node2 continued without node1: resetting it"),
    (logged("kc-migrate", 'stays web1: QEMU gave "the peer"'), 'web1: not migrated: QEMU gave "the peer"'),
    (logged("kc-typed", "typed by eva: logger 'this node'"), ": typed by eva: logger 'this node'"),
    (by_guest("qemu-system-x86_64: reset by the peer"), "web1: its QEMU reports: reset by the peer"),
    (logged("kc-typed", "web1: typed by eva: kc-vm-stop web1"), "web1: typed by eva: kc-vm-stop web1"),
    (logged("kc-fence-peer", "web1: in any words [frozen]"), "web1: in any words"),
    (logged("kc-typed", "web1: typed by eva: kc-vm-stop web1 [turn]"), "web1: typed by eva: kc-vm-stop web1 [turn]"),
    (logged("kc-typed", "typed by eva: kc-standby on"), ": typed by eva: kc-standby on"),
    (by_guest("kc-vm-stop: web1: did not shut down within 120 s, ending it"),
     "web1: did not shut down within 120 s, ending it"),
    (by_guest("qemu-system-x86_64: Could not open '/dev/x'"), "web1: its QEMU reports: Could not open '/dev/x'"),
    (by_systemd(FAILED, "kc-vm@web1.service", UNIT_RESULT="signal"), "web1: its QEMU failed: signal"),
    (by_systemd(FAILED, "kc-heartbeat.service", UNIT_RESULT="signal"), ": kc-heartbeat.service failed: signal"),
    (by_kernel("block drbd10: Split-Brain detected but unresolved, dropping connection!"),
     "web1: split brain: each copy has writes that the other one lacks"),
    (by_kernel("block drbd11: Began resync as SyncTarget (will sync 1444 KB [361 bits set])."),
     "web2: the copy here is brought up to date: 1444 KiB"),
    (by_kernel("block drbd12: disk( UpToDate -> Failed )"), "drbd12: the disk here has failed"),
])
def test_relevant_journal_entry_becomes_an_event(entry: Entry, line: str) -> None:
    assert shown(entry) == [line]


@pytest.mark.parametrize("entry", [
    logged("kc-failover", "kc-failover: adjust web1: its DRBD resource is not up here"),
    logged("kc-failover", "kc-failover: ask web1: the disks are not connected", PRIORITY="7"),
    logged("kc-fence-peer", "web1: DRBD asks for its promotion", PRIORITY="7"),
    logged("sshd", "Accepted publickey for root"),
    by_guest(" "), by_guest(f"qemu-system-x86_64: -blockdev {{}}: {HARMLESS} and it doesn't have a backing file."),
    by_systemd(STARTED, "kc-heartbeat.service"), by_systemd(STARTED, "ssh.service"),
    by_systemd(FAILED, "ssh.service", UNIT_RESULT="signal"),
    by_kernel("block drbd10: Began resync as SyncTarget (will sync 0 KB [0 bits set])."),
    by_kernel("drbd web1: conn( Unconnected -> WFConnection )"), by_kernel("usb 1-1: drbd"),
])
def test_irrelevant_journal_entry_is_left_out(entry: Entry) -> None:
    assert shown(entry) == []


def test_forged_journal_entry_is_not_shown_as_coming_from_one_of_our_commands() -> None:
    """A guest that broke out of its QEMU, or any user of this node, can write anything into the journal."""
    forged = "kc-quorum: decision: all: the peer is dead"
    as_quorum = by_guest(forged, SYSLOG_IDENTIFIER="kc-quorum", _TRANSPORT="syslog")
    assert shown(as_quorum) == [f"web1: its QEMU reports: {forged}"]
    assert shown(by_guest("kc-vm-stop: web2: gone")) == ["web1: its QEMU reports: kc-vm-stop: web2: gone"]
    assert shown(by_guest("web1: typed by eva: x")) == ["web1: its QEMU reports: web1: typed by eva: x"]
    assert shown(logged("kc-quorum", forged, _UID="1000", _SYSTEMD_UNIT="session-1.scope")) == []


def test_log_replaces_control_characters_in_an_event_and_limits_its_length() -> None:
    (line,) = shown(by_guest("a\x1b[2Jb\u202ec\nd" + "e" * 1000))
    assert line.startswith("web1: its QEMU reports: a?[2Jb?c de") and len(line) < 320


def test_migration_is_not_shown_as_a_start_or_a_stop() -> None:
    runs, ended = by_systemd(STARTED, "kc-vm@web1.service"), by_systemd(ENDED, "kc-vm@web1.service")
    moved = logged("kc-migrate", "kc-migrate: moved web1: to the peer while running")
    assert shown(moved, ended) == ["web1: migrated live to node2"]
    take = logged("kc-failover", "kc-failover: take web1: live migration from the peer")
    taken = "web1: migrating from node2"
    assert shown(take, runs, ended) == [taken, "web1: its QEMU has ended"]
    start = logged("kc-failover", "kc-failover: start web1: x")
    assert shown(moved, start, runs)[1:] == ["web1: start requested: x", "web1: its QEMU runs"]
    declined = logged("kc-migrate", "kc-migrate: declined web1: the disks are not connected")
    killed = by_systemd(FAILED, "kc-vm@web1.service", UNIT_RESULT="signal")
    aborted = "web1: incoming migration aborted: the disks are not connected"
    assert shown(take, runs, declined, killed) == [taken, aborted]


def test_journal_lines_of_an_older_kisscluster_version_are_shown_unchanged() -> None:
    """Its lines have no verbs that mark the kind of event."""
    handed = logged("kc-migrate", "kc-migrate: web1: handed over")
    ended = by_systemd(ENDED, "kc-vm@web1.service")
    assert shown(handed, ended) == ["web1: handed over", "web1: its QEMU has ended"]
    frozen = logged("kc-fence-peer", "web1: DRBD asks, writes are frozen: WFConnection", PRIORITY="4")
    assert shown(frozen) == ["web1: DRBD asks, writes are frozen: WFConnection"]


def test_log_merges_repeated_events_only_if_no_related_event_came_between() -> None:
    """Otherwise a flapping link would seem healthy at the end."""
    down = logged("kc-quorum", "kc-quorum: decision: home: the storage link is down")
    healthy = logged("kc-quorum", "kc-quorum: decision: home: both nodes are well")
    assert shown(down, down, healthy, down)[0].endswith("down x2") and len(shown(down, down, healthy, down)) == 3
    other = logged("kc-fence-peer", "web1: x")
    assert shown(down, other, down) == [": each guest belongs on its home node: the storage link is down x2", "web1: x"]
    assert len(shown(down, {**down, "__REALTIME_TIMESTAMP": "301000000"})) == 2


def test_log_distinguishes_a_nodes_shutdown_from_a_power_loss() -> None:
    boots = [Boot("a", 10, 20, False), Boot("b", 30, 40, False), Boot("c", 50, 60, True)]
    planned = by_systemd(STOPPED, SHUTDOWN, _BOOT_ID="a")
    found = events.of_boots("node1", boots, [planned])
    assert [int(event.time) for event in found] == [10, 20, 30, 40, 50]
    assert "has shut down" in found[1].text and "before a power loss" in found[3].text


def test_timeline_is_sorted_and_filtered_by_guest_and_time() -> None:
    found = [Event(3, "node2", "", "x"), Event(1, "node1", "web1", "x"), Event(2, "node2", "web2", "x")]
    assert [event.time for event in events.timeline(found, [], 0, 9)] == [1, 2, 3]
    assert [event.time for event in events.timeline(found, ["web2"], 0, 9)] == [2, 3]
    assert [event.time for event in events.timeline(found, [], 1.5, 2.5)] == [2]


def test_log_omits_that_the_nodes_configurations_differ_while_a_drill_runs() -> None:
    """Each node defines and removes the drill's guest at its own time."""
    differs = logged("kc-failover", "kc-failover: decision: home: the nodes' configuration differs")
    begins, ends = (by_systemd(number, "kc-drill.service") for number in (STARTED, ENDED))
    assert shown(begins, differs, ends, differs) == []
    assert len(shown(begins, ends, {**differs, "__REALTIME_TIMESTAMP": "20000000"})) == 1


def test_log_omits_the_lines_that_only_show_the_steps_of_a_failover() -> None:
    assert not shown(logged("kc-heartbeat", "the peer is silent"), by_guest("kc-vm-start: web1: starting its QEMU"),
                     logged("kc-promote", "kc-promote: web1: its disk is now primary"))


def test_log_keeps_the_drills_own_messages_apart_from_those_about_its_test_guest() -> None:
    assert shown(
        logged("kc-drill", "kc-drill: web1 migrates to node2"),
        logged("kc-typed", "web1: typed by root: kc-migrate web1", _SYSTEMD_UNIT="kc-drill.service"),
        logged("kc-fence-peer", "kc-drill: continues without the other copy"),
    ) == [": web1 migrates to node2", "kc-drill: continues without the other copy"]


def test_further_lines_of_a_notification_are_no_events() -> None:
    lines = ["node2 is dead", "kc-notify:   in any words"]
    assert shown(*(logged("kc-notify", line) for line in lines)) == [": node2 is dead"]

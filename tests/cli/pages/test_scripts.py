"""The scripts of docs/scripts.md do their jobs, and leave the pair in order when a step fails."""

import pytest

from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.marks import needs_root
from tests.cli.node import DEAD
from tests.cli.pages.shell import Shell
from tests.cli.ssh_peer import add_peer
from tests.lint.documents import scripts

UPDATE, REBOOT, HOME, MAINTENANCE, BACKUP = scripts("docs/scripts.md")
WRITE = """kc-monitor web1 qmp human-monitor-command '{"command-line": "qemu-io -d %s \\"write -P 7 64k 4k\\""}'"""


@needs_root
@pytest.mark.parametrize("status, byte", [(0, 7), (1, 0)])
def test_update_guest_keeps_a_good_update_and_rolls_a_failed_one_back(shell: Shell, status: int, byte: int) -> None:
    guest = shell.start_qemu()
    write = WRITE % guest.ask("query-block")[0]["qdev"]
    shell.node.answer("ssh", "web1", 'exec sh -c "$2"')
    done = shell.run(UPDATE, "web1", f"{write}; exit {status}")
    assert (done.status, guest.disks[0].read_bytes()[64 << 10]) == (status, byte), done
    assert ("was rolled back" in done.err) == bool(status)
    assert shell.running() == ["web1"] and not (shell.node.lib / "snapshot/web1").exists()


@needs_root
def test_update_guest_rolls_nothing_back_if_ssh_itself_fails(shell: Shell) -> None:
    shell.start_qemu()
    shell.node.answer("ssh", "web1", "exit 255")
    done = shell.run(UPDATE, "web1", "true")
    assert done.status == 1 and "stop" not in done.calls and (shell.node.lib / "snapshot/web1").exists()


def test_update_guest_updates_nothing_without_a_snapshot(shell: Shell) -> None:
    done = shell.run(UPDATE, "web2", "true")
    assert done.status == 1 and "node2" in done.err and "ssh" not in done.calls


def test_reboot_empty_reboots_after_the_guests_have_left(shell: Shell) -> None:
    shell.node.answer("systemctl", "reboot", f"ls {shell.node.run}/peer/local/running")
    assert shell.run(REBOOT, "100")[:2] == (0, "web1\nweb2\n")
    assert shell.is_set("standby")


def test_reboot_empty_takes_the_standby_back_if_a_guest_stays(shell: Shell) -> None:
    shell.stuck.add("web1")
    done = shell.run(REBOOT, "0.3")
    assert done.status == 124 and "still here: web1" in done.err
    assert "reboot" not in done.calls and not shell.is_set("standby")


@pytest.mark.parametrize("script", [REBOOT, HOME], ids=["reboot-empty", "guests-home"])
def test_scripts_move_nothing_while_the_peer_is_dead(shell: Shell, script: str) -> None:
    shell.node.links(DEAD)
    done = shell.run(script, "100")
    assert (done.status, done.calls, shell.running()) == (1, "", ["web1"]) and done.err


@pytest.mark.parametrize("stuck", [[], ["web2"]])
def test_guests_home_migrates_both_ways_and_continues_after_a_failure(shell: Shell, stuck: list[str]) -> None:
    shell.send("web1")
    shell.add_visitor("web2")
    shell.add_visitor("web3")
    shell.stuck.update(stuck)
    add_peer(shell.node, "kc-migrate")
    done = shell.run(HOME)
    assert (done.status, shell.running()) == (len(stuck), stuck) and "node2: kc-migrate web1" in done.calls


def test_guests_home_fails_for_a_guest_that_is_down(shell: Shell) -> None:
    shell.node.facts({"local/running/web1": None})
    assert shell.run(HOME)[:3] == (1, "", "kc-migrate: web1 does not run\n")


@pytest.mark.parametrize("end, status", [("exit 0", 0), ("exit 5", 5), ("kill $PPID", 1)])
def test_in_maintenance_ends_the_maintenance_however_the_command_ends(shell: Shell, end: str, status: int) -> None:
    done = shell.run(MAINTENANCE, "sh", "-c", f"cat run/peer/local/maintenance; {end}")
    assert done[:2] == (status, "yes 1\n") and not shell.is_set("maintenance")


def test_in_maintenance_keeps_an_earlier_maintenance(shell: Shell) -> None:
    shell.node.call("kc-maintenance", "on")
    assert shell.run(MAINTENANCE, "true").status == 0 and shell.is_set("maintenance")


@needs_root
@pytest.mark.parametrize("running", [["web1"], []])
def test_cold_backup_leaves_the_guest_as_it_was(shell: Shell, running: list[str]) -> None:
    store = shell.use_store()
    if not running:
        shell.node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
        shell.node.drbd("web1", BOTH_SECONDARY)
    done = shell.run(BACKUP, "web1")
    assert (done.status, shell.running()) == (0, running), done
    assert len(list(store.glob("web1_*/disk0.qcow2"))) == 1


def test_cold_backup_starts_the_guest_after_a_failed_backup(shell: Shell) -> None:
    shell.use_store().rmdir()
    done = shell.run(BACKUP, "web1")
    assert done.status and "kc-backup: " in done.err and "stop kc-vm@web1" in done.calls
    assert shell.running() == ["web1"] and not shell.is_set("stopped/web1")


@needs_root
def test_cold_backup_fails_if_the_guest_does_not_start_again(shell: Shell) -> None:
    shell.use_store()
    shell.node.answer("systemctl", "start", "echo no memory >&2; exit 1")
    done = shell.run(BACKUP, "web1")
    assert done.status == 69 and "backup=" in done.out and "no memory" in done.err

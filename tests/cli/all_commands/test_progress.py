"""On a terminal, a long command keeps showing what it waits for while its work is held up."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.cli.configure_pair import ConfigurePair
from tests.cli.drbd_states import PRIMARY, PRIMARY_ALONE
from tests.cli.node import FakeNode, put
from tests.cli.small_pair import SmallPair
from tests.cli.terminal import Terminal, on_terminal

pytestmark = pytest.mark.long


def hold(node: FakeNode) -> str:
    """A shell command that waits until the block of typed() ends."""
    return f"while test -e {node.base}/hold; do sleep 0.2; done"


@contextmanager
def typed(node: FakeNode, command: str) -> Iterator[Terminal]:
    (node.base / "hold").touch()
    with node.beating(), on_terminal(node.argv(*command.split()), node.environment()) as terminal:
        try:
            yield terminal
        finally:
            (node.base / "hold").unlink(missing_ok=True)


def keeps_showing(terminal: Terminal, text: str) -> None:
    terminal.expect(rf"\[\d+:\d\d\] {re.escape(text)}", times=2)


def run_web1(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": ""})


def test_configure_shows_progress_between_the_lines_of_ansible(tmp_path: Path) -> None:
    pair = ConfigurePair(tmp_path)
    pair.set_playbook(f"echo first; {hold(pair)}; echo läst")
    with typed(pair, "kc-configure --check") as terminal:
        terminal.expect("first")
        keeps_showing(terminal, "waiting for Ansible to check the definitions")
        (tmp_path / "hold").unlink()
        assert terminal.wait() == 0
        assert terminal.screen() == ["first", "läst", "nodes='node1 node2' commit=none check=yes", ""]


def test_configure_shows_the_step_that_the_playbook_names(tmp_path: Path) -> None:
    pair = ConfigurePair(tmp_path)
    pair.set_playbook(f"echo %progress:creating the disks of erp; {hold(pair)}; printf last")
    with typed(pair, "kc-configure --check") as terminal:
        keeps_showing(terminal, "creating the disks of erp")
        (tmp_path / "hold").unlink()
        assert terminal.wait() == 0 and terminal.screen()[0] == "last"


@pytest.mark.needs("ansible-playbook")
def test_configure_shows_a_step_while_it_runs_although_ansible_does_not_flush(tmp_path: Path) -> None:
    pair = ConfigurePair(tmp_path)
    put(tmp_path / "step.py", "import os\nfrom ansible.utils.display import Display\n"
        f"Display().display('%progress:copying the images of erp')\nos.system({hold(pair)!r})\n")
    pair.set_playbook(f"/usr/bin/python3 {tmp_path}/step.py")
    with typed(pair, "kc-configure --check") as terminal:
        keeps_showing(terminal, "copying the images of erp")
        (tmp_path / "hold").unlink()
        assert terminal.wait() == 0


def test_configure_shows_an_error_of_ansible_without_remains_of_colours(tmp_path: Path) -> None:
    """Ansible would also colour its log, whose escape characters kc-configure prints as question marks."""
    pair = ConfigurePair(tmp_path)
    pair.set_playbook('echo "${ANSIBLE_FORCE_COLOR:+\x1b[0;31m}ERROR! broken" >&2; exit 1')
    with typed(pair, "kc-configure --check") as terminal:
        assert terminal.wait() == 1 and "kc-configure: ERROR! broken" in terminal.screen()


def test_standby_shows_the_time_left_only_while_the_guests_can_move(node: FakeNode) -> None:
    run_web1(node)
    node.facts({"local/progress/web1": "6000 100 60 0 0"})
    with typed(node, "kc-standby on --wait") as terminal:
        keeps_showing(terminal, "waiting for 1 guest to leave, about 60 s left: web1")
        node.drbd("web1", PRIMARY_ALONE)
        keeps_showing(terminal, "waiting for 1 guest to leave: web1")
        node.facts({"local/running/web1": None})
        assert terminal.wait() == 0 and terminal.screen()[-2:] == ["standby=on", ""]


def test_migrate_shows_a_migration_that_stands_still(node: FakeNode) -> None:
    run_web1(node)
    with typed(node, "kc-migrate web1") as terminal:
        terminal.expect("web1: (?!requesting its migration)")
        node.facts({"migration/web1": "40 MiB left"})
        keeps_showing(terminal, "web1: 40 MiB left")


@pytest.mark.parametrize(("command", "program", "verb", "text"), [
    ("kc-vm-stop web1", "systemctl", "stop", "web1: waiting for its shutdown, at most "),
    ("kc-vm-start web1", "systemctl", "start", "web1: waiting for its start"),
    ("kc-rehearse", "drbdadm", "sh-dev", "web1: rehearsing its start (guest 1 of 2)")])
def test_progress_while_a_program_hangs_and_ctrl_c_erases_it(node: FakeNode, command, program, verb, text) -> None:
    run_web1(node)
    node.confirms = True
    node.answer(program, verb, hold(node))
    with typed(node, command) as terminal:
        keeps_showing(terminal, text)
        terminal.type("\x03")
        assert terminal.wait() == -2 and terminal.screen()[-2:] == [f"{command.split()[0]}: interrupted", ""]


@pytest.mark.parametrize(("command", "text"), [
    ("kc-backup web1", "web1: opening the store"), ("kc-backup --all", "web1: opening the store"),
    ("kc-restore --all", "reading the list of backups"), ("kc-prove web1", "reading the list of backups")])
def test_progress_while_the_store_hangs(tmp_path: Path, command: str, text: str) -> None:
    pair = SmallPair(tmp_path, tmp_path / "store")
    pair.create("web1")
    pair.program("stat", f"#!/bin/sh\n{hold(pair.node)}")
    with typed(pair.node, command) as terminal:
        keeps_showing(terminal, text)


def test_restore_shows_its_wait_for_the_shutdown_after_its_question(tmp_path: Path) -> None:
    pair = SmallPair(tmp_path, tmp_path / "store")
    pair.create("web1")
    with typed(pair.node, "kc-backup web1") as terminal:
        assert terminal.wait() == 0, terminal.read()
    put(pair.node.run / "local/running/web1", "")
    pair.node.facts({"drbd/web1": PRIMARY})
    proc = tmp_path / "proc"
    put(proc, proc.read_text().replace("ro:Secondary/", "ro:Primary/", 1))
    pair.node.answer("systemctl", "stop", hold(pair.node))
    with typed(pair.node, "kc-restore web1") as terminal:
        terminal.expect("Type yes to continue: ")
        terminal.type("yes\n")
        keeps_showing(terminal, "web1: waiting for its shutdown")
        assert "Type yes to continue: yes" in terminal.screen()

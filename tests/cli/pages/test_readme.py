"""The README shows what the commands print, and its script works."""

import os
import re
import textwrap
import time

from tests.cli.drbd_states import PRIMARY_ALONE
from tests.cli.node import DEAD, FakeNode
from tests.cli.notifier import Notifier
from tests.cli.pages.scenes import peer_dead
from tests.cli.pages.shell import Shell
from tests.lint.documents import scripts
from tests.lint.project import text

LAST_MIRRORED = time.mktime((2026, 3, 2, 14, 5, 30, 0, 0, -1))


def screens(node: FakeNode) -> list[str]:
    """Before and after node2 loses power."""
    Notifier(node)  # healthy, and with a hook
    before = node.call("kc-status").stdout
    node.links(DEAD)
    node.facts({"local/running/web2": ""})
    (node.lib / "same").mkdir()
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY_ALONE)
        (node.lib / "same" / vm).touch()
        os.utime(node.lib / "same" / vm, (LAST_MIRRORED, LAST_MIRRORED))
    return [before, node.call("kc-status").stdout]


def test_readme_shows_kc_status_exactly_as_it_is_printed(node: FakeNode) -> None:
    shown = re.findall(r"^    # kc-status\n((?:    .*\n)+)", text("README.md"), re.M)
    assert [textwrap.dedent(screen) for screen in shown] == screens(node)


def test_readme_shows_the_dry_run_of_a_failover_as_it_is_printed(shell: Shell) -> None:
    (shown,) = re.findall(r"^    # kc-failover --dry-run\n((?:    .*\n)+)", text("README.md"), re.M)
    peer_dead(shell)
    done = shell.run("kc-failover --dry-run")
    assert sorted(textwrap.dedent(shown).splitlines()) == sorted((done.out + done.err).splitlines())


def test_readme_script_reboots_an_emptied_node_and_refuses_an_unhealthy_pair(shell: Shell) -> None:
    (script,) = scripts("README.md")
    assert "systemctl reboot" in shell.run(script).calls and not shell.running()
    assert "reboot" not in shell.run(script).calls  # the standby is a problem


def test_readme_has_its_two_commands_on_the_first_screen_and_then_the_chain() -> None:
    lines = text("README.md").splitlines(keepends=True)
    assert re.search("make demo.*\n.*make test", "".join(lines[:24]))
    order = "## Status.*kc-heartbeat.*kc-quorum.*kc-failover.*kc-promote.*kc-vm-start.*dpkg -i.*--dry-run.*#!/bin/sh"
    assert re.search(order, "".join(lines), re.S)

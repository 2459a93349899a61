"""kc-status and the playbook install remark on a node that cannot send alarms."""

import json
import re

import pytest

from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy
from tests.lint.project import text


@pytest.mark.parametrize(("hooks", "has_sendmail", "can_notify"), [
    ("mail picture", False, False), ("mail picture", True, True), ("picture", True, False), ("", True, False),
    ("mail pager", False, True), ("mail pager.sh", False, False)])
def test_node_that_cannot_send_alarms_gets_a_remark_and_stays_healthy(
        node: FakeNode, hooks: str, has_sendmail: bool, can_notify: bool) -> None:
    make_healthy(node)
    for name in hooks.split():
        put(node.etc / "notify.d" / name, "#!/bin/sh")
        (node.etc / "notify.d" / name).chmod(0o700)
    if has_sendmail:
        put(node.base / "root/usr/sbin/sendmail", "")
    done = node.call("kc-status")
    assert done.returncode == 0 and ("node1 cannot send alarms" in done.stdout) is not can_notify
    assert "\n!" not in done.stdout, "the released upgrade roles stop at such a line"
    assert json.loads(node.call("kc-status", "--json").stdout)["can_notify"] is can_notify
    (install_warns,) = re.findall(r"stdout is search\('(.*)'\)", text("ansible/roles/kisscluster/tasks/well.yml"))
    assert bool(re.search(install_warns, done.stdout)) is not can_notify


@pytest.mark.parametrize("page", ["install", "replace", "disaster"])
def test_each_recipe_for_a_new_node_asks_for_a_test_message(page: str) -> None:
    assert "`kc-notify --test` on each" in text(f"docs/{page}.md")

"""The guest's name as an argument, and the options that only systemd's units may use."""

import subprocess

import pytest

from tests.cli.all_commands.commands import TAKE_A_GUEST
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, put


@pytest.mark.parametrize("command", TAKE_A_GUEST)
@pytest.mark.parametrize("name", ["../web1", ".web1", "all", "a b", ""])
def test_invalid_guest_name_is_a_usage_error(command: str, name: str, node: FakeNode) -> None:
    done = node.call(command, name)
    assert done.returncode == 2
    assert "expected a guest's name" in done.stderr
    assert node.called() == []


@pytest.mark.parametrize("command", [name for name in TAKE_A_GUEST if name != "kc-demote"])
def test_unknown_guest_gives_exit_78_and_the_error_suggests_the_nearest_name(command: str, node: FakeNode) -> None:
    done = node.call(command, "wbe2")
    assert done.returncode == 78
    assert f"there is no guest wbe2 in {node.etc}/vm; did you mean web2?" in done.stderr
    assert node.called() == []


UNIT_OPTIONS = [["kc-vm-stop", "--direct"], ["kc-vm-stop", "--ended"], ["kc-vm-stop", "--failed"],
             ["kc-vm-start", "--direct"], ["kc-migrate", "--direct"], ["kc-snapshot", "--direct"]]


def test_options_meant_for_systemd_units_are_refused_in_a_shell_while_the_guest_runs(node: FakeNode) -> None:
    """The guest would lose its interface, count as failed, or get a second QEMU. A unit is never refused."""
    (node.run / "vm/web1").mkdir(parents=True)
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    node.drbd("web1", PRIMARY)
    with subprocess.Popen([str(node.base / "kc-web1"), "300"]) as process:
        put(node.run / "vm/web1/pid", str(process.pid))
        node.facts({"local/running/web1": ""})
        before = node.snapshot()
        for command, option in UNIT_OPTIONS:
            done = node.call(command, option, "web1", SYSTEMD_EXEC_PID="")
            assert done.returncode == 2 and f"type {command} web1" in done.stderr, done
        assert (node.called(), node.snapshot(), process.poll()) == ([], before, None)
        assert node.call("kc-vm-stop", "--ended", "web1").returncode == 0
        assert "ip -force -batch -" in node.called()
        process.kill()
    assert node.call("kc-vm-stop", "--ended", "web1", SYSTEMD_EXEC_PID="").returncode == 0

"""The commands on a node whose peer is not installed yet."""

import pytest

from tests.cli.node import DEAD, FakeNode


def test_commands_do_not_ssh_to_or_fence_a_peer_that_is_not_installed(alone: FakeNode) -> None:
    alone.links(DEAD)
    (alone.etc / "definitions/vm").mkdir(parents=True)
    (alone.etc / "definitions/vm/web1.yml").write_text("memory: 64\n")
    for command in ("kc-configure", "kc-log", "kc-failover", "kc-maintenance on --wait"):
        done = alone.call(*command.split())
        assert done.returncode == 0 and "unreachable" not in done.stderr, done.stderr
    for args in ([], ["--confirm"]):
        done = alone.call("kc-fence", *args)
        assert (done.returncode, done.stderr) == (1, "kc-fence: node2 is not installed yet: not fencing it\n")
    assert not [line for line in alone.called() if line.startswith("ssh") or "kc-fence.service" in line.split()]


@pytest.mark.parametrize(("command", "code", "line"), [
    ("kc-standby on", 69, "node2 is not installed yet: no guest can leave node1"),
    ("kc-standby on --wait", 69, "node2 is not installed yet: no guest can leave node1"),
    ("kc-migrate web1", 75, "web1: node2 is not installed yet"),
    ("kc-migrate web1 --no-wait", 75, "web1: node2 is not installed yet"),
])
def test_standby_and_migrate_refuse_while_the_peer_is_not_installed(
        alone: FakeNode, command: str, code: int, line: str) -> None:
    before, args = alone.snapshot(), command.split()
    done = alone.call(*args, "--timeout", "2")
    assert (done.returncode, done.stdout, done.stderr) == (code, "", f"{args[0]}: {line}\n")
    assert alone.snapshot() == before and not alone.called()

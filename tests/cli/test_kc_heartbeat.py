"""The checks that kc-heartbeat makes before it opens a socket. tests/net runs the daemon itself."""

import pytest

from tests.cli.node import FakeNode


def test_dry_run_of_the_heartbeat_accepts_a_valid_setup_and_changes_nothing(node: FakeNode) -> None:
    assert node.call("kc-keygen").returncode == 0
    before = node.snapshot()
    done = node.call("kc-heartbeat", "--dry-run")
    assert done.returncode == 0 and done.stdout.startswith("exec kc-heartbeat "), done.stderr
    assert node.snapshot() == before


@pytest.mark.parametrize(("text", "mode", "reason"), [
    (None, 0, "not found"), ("short", 0o600, "expected at least 32"), ("a" * 64, 0o644, "expected 0600")])
def test_heartbeat_refuses_a_missing_short_or_world_readable_secret(
        node: FakeNode, text: str | None, mode: int, reason: str) -> None:
    secret = node.etc / "secret"
    if text is not None:
        secret.write_text(text)
        secret.chmod(mode)
    done = node.call("kc-heartbeat", "--dry-run")
    assert done.returncode == 78 and str(secret) in done.stderr and reason in done.stderr, done.stderr

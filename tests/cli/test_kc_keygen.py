"""kc-keygen creates the pair's secret."""

import stat

from tests.cli.node import FakeNode


def test_keygen_creates_a_private_secret_and_never_overwrites_it(node: FakeNode) -> None:
    assert node.call("kc-keygen", "-n").returncode == 0
    file = node.etc / "secret"
    assert not file.exists()
    assert node.call("kc-keygen").returncode == 0
    key = file.read_text()
    assert len(key.strip()) == 64 and stat.S_IMODE(file.stat().st_mode) == 0o600
    done = node.call("kc-keygen")
    assert done.returncode == 107 and file.read_text() == key
    assert [path.name for path in node.etc.iterdir() if "secret" in path.name] == ["secret"]

"""A store's folder. Its server is a local shell that stands in for ssh."""

from pathlib import Path

import pytest

from tests.cli.node import FakeNode

SSH = """\
#!/bin/sh
for line; do :; done
unset LC_ALL
echo Welcome; echo Welcome >&2; printf "to the store: "
exec sh -c "$line"
"""


@pytest.fixture
def folder(node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A store whose name needs quoting in every shell."""
    (tmp_path / "bin/setpriv").unlink()  # use the real one
    (tmp_path / "bin/ssh").write_text(SSH)
    (tmp_path / "bin/ssh").chmod(0o755)
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    out = tmp_path / "the site's backups"
    out.mkdir()
    return out

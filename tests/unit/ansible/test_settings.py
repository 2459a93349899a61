"""The module `settings`, which reads a node's kisscluster.conf before an installation rewrites it."""

import pytest

from tests.unit.ansible.conf_file import FILE, settings


@pytest.mark.parametrize(("lines", "fence", "why"), [
    ("backup /srv/backup", "", "line 3: expected `key = value`"),
    ('backup = "/srv/backup', "", "line 3: key backup, value .*: expected quotes in pairs"),
    ("backups = 30\nbackups = 3", "", "line 4: key backups: expected it only once"),
    ("", "backup = /srv/backup", r"line 8: key backup: .* above \[nodes\]"),
])
def test_installation_refuses_a_configuration_with_a_line_that_rewriting_it_would_lose(
        lines: str, fence: str, why: str) -> None:
    with pytest.raises(ValueError, match=why):
        settings(FILE.format(lines=lines, fence=fence))

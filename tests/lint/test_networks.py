"""ifupdown accepts the manual's example."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.lab import build
from tests.lab.progress import run_logged
from tests.lint.documents import block

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def ifup() -> Path:
    """That of this Debian, not installed: it would take over the networks of this machine."""
    def fetch(work: Path) -> None:
        command = ["sh", "-c", "apt-get download ifupdown && dpkg -x ifupdown_*.deb ."]
        run_logged(command, work / "log", "ifupdown", cwd=work)

    return next(build.cached("ifupdown", "1", fetch).glob("**/sbin/ifup"))


def test_ifup_accepts_the_manuals_example_of_a_bridge_on_a_bond(ifup: Path, tmp_path: Path) -> None:
    (tmp_path / "interfaces").write_text(block("docs/networks.md", "auto br0"))
    options = "--no-act", "--verbose", f"--state-dir={tmp_path}", "-i", tmp_path / "interfaces"
    done = subprocess.run([ifup, *options, "--all"], capture_output=True, text=True)
    assert done.returncode == 0 and "ip link set bond0 up master br0" in done.stderr, done.stderr

"""Build the Debian package once for each state of its sources."""

from __future__ import annotations

import os
import re
import subprocess
from functools import cache
from pathlib import Path

from tests.lab import build, history, host
from tests.lab.progress import run_logged

# 0.1 twice, then 0.2 to 0.10
RELEASED = ("26c90a7", "f08fbe7", "8ce1793", "08077b03", "db285af2", "2974fc89", "ab627d72", "1a27b63a", "ef8c5f74",
            "a9c53c72", "50081a58")
OUTSIDE = ("tests/", ".ci/", ".gitignore", "pyproject.toml")


def sources() -> list[Path]:
    """The package's source files: all that git knows or would add, except the tests."""
    inside = [name for name in build.source_names() if not name.startswith(OUTSIDE)]
    return [build.CHECKOUT / name for name in inside if os.path.lexists(build.CHECKOUT / name)]


@cache
def deb() -> Path:
    """The path of the package built from the checkout as it was when this process first asked."""
    files = sources()
    key = build.digest_files(build.CHECKOUT, files)
    directory = build.cached("deb", key, _build)
    return next(directory.glob("kisscluster_*.deb"))


def _build(work: Path) -> None:
    environment = {**os.environ, "DEB_BUILD_OPTIONS": "nocheck noautodbgsym"}
    command = ["make", "deb", f"DEB_DIR={work}"]
    run_logged(command, work / "log", "package", cwd=build.CHECKOUT, env=environment)


def released(commit: str = RELEASED[0]) -> Path:
    """The package of a release, out of this checkout's history."""

    def make(work: Path) -> None:
        # Old Makefiles do not quote a path, and build with the first Python that they find
        command = ["env", f"PATH={host.SYSTEM_PATH}", "make", "deb", "DEB_DIR=deb"]
        run_logged(command, work / "log", f"the package released as {commit}", cwd=history.extract(commit, work))

    return next((build.cached("released", commit, make) / "deb").glob("kisscluster_*.deb"))


def newer(top: Path, version: str) -> Path:
    """The same package with a higher version, made below top."""
    tree, changed = top / "tree", top / f"kisscluster_{version}_all.deb"
    subprocess.run(["dpkg-deb", "-R", deb(), tree], check=True)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub("^Version: .*$", f"Version: {version}", control.read_text(), flags=re.M))
    subprocess.run(["dpkg-deb", "--root-owner-group", "-b", tree, changed], check=True, capture_output=True)
    return changed

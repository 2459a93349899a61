"""The Debian package: its version, lintian, its content, and a reproducible build."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.lab import package
from tests.lab.host import tool
from tests.lint.documents import dead_links
from tests.lint.project import COMMANDS, MODULES, PAGES, ROOT, lint, text


@pytest.fixture(scope="module")
def deb() -> Path:
    tool("dpkg-buildpackage")
    return package.deb()


def test_package_version_is_the_same_in_the_changelogs_and_the_code_and_in_no_documented_file_name() -> None:
    version = re.match(r"kisscluster \((\S+)\)", text("debian/changelog"))
    assert version and f'VERSION = "{version[1]}"' in text("lib/kisscluster/__init__.py")
    assert re.findall(r"^## (.*)", text("CHANGELOG.md"), re.M)[0] == version[1]
    pages = [ROOT / "README.md", ROOT / "ansible/inventory.example.yml", *ROOT.glob("docs/**/*.md")]
    named = {name for page in pages for name in re.findall(r"kisscluster_([\d.]+)_all\.deb", page.read_text())}
    assert not named, "write kisscluster.deb, which no release outdates"


@pytest.mark.parametrize("name", ["COPYING", "ansible/COPYING"])
def test_sources_and_ansible_collection_contain_the_same_complete_gpl_2_text(name: str) -> None:
    """Not compared with Debian's copy, whose postal address differs from release to release."""
    licence = text(name)
    assert licence.split()[:8] == "GNU GENERAL PUBLIC LICENSE Version 2, June 1991".split()
    assert "END OF TERMS AND CONDITIONS" in licence and licence == text("COPYING")


@pytest.mark.long
def test_lintian_passes(deb: Path) -> None:
    """Also its pedantic remarks: what is not mended stands in debian/kisscluster.lintian-overrides, with the reason."""
    assert lint(tool("lintian"), "--allow-root", "--tag-display-limit=0", "--pedantic", "--display-info", deb) == ""


@pytest.mark.hours
def test_build_is_reproducible(deb: Path, tmp_path: Path) -> None:
    """Again, in another directory, at another time, under another umask and locale."""
    old = os.umask(0o027)
    try:
        lint(
            "make",
            "deb",
            f"DEB_DIR={tmp_path}",
            LC_ALL="C",
            TZ="Pacific/Kiritimati",
            DEB_BUILD_OPTIONS="nocheck",
        )
    finally:
        os.umask(old)
    if package.deb() != deb:
        pytest.skip("somebody edits the sources")
    (again,) = tmp_path.glob("kisscluster_*.deb")
    assert again.samefile(tmp_path / "kisscluster.deb"), "the manual uses this name"
    first, second = (hashlib.sha256(path.read_bytes()).hexdigest() for path in (deb, again))
    assert first == second


@pytest.mark.long
def test_package_has_all_python_modules_systemd_units_commands_and_their_man_pages(deb: Path) -> None:
    listed = subprocess.run(["dpkg", "-c", deb], capture_output=True, text=True, check=True).stdout
    paths = {line.split()[5].removeprefix("./") for line in listed.splitlines()}
    for path in (ROOT / "lib").rglob("*.py"):
        assert f"usr/share/kisscluster/{path.relative_to(ROOT)}" in paths
    for unit in (ROOT / "systemd").iterdir():
        assert f"usr/lib/systemd/system/{unit.name}" in paths
    for command in COMMANDS:
        assert {f"usr/bin/{command}", f"usr/share/man/man8/{command}.8.gz"} <= paths
    assert "usr/share/doc/kisscluster/CHANGELOG.md" in paths
    assert not [path for path in paths if path.endswith("/COPYING")], "debian/copyright names Debian's own copy"
    assert not [path for path in paths if path.startswith(("lib/", "bin/", "sbin/", "run/", "var/"))]
    assert "usr/share/man/man7/kisscluster-trouble.7.gz" in paths
    pages = [text(path) for path in (*PAGES, *MODULES, *ROOT.glob("docs/**/*.md"), ROOT / "debian/NEWS")]
    named = {name.rstrip(".") for page in pages for name in re.findall(r"/(usr/share/doc/kisscluster/[\w./-]+)", page)}
    assert named and named <= paths, "a page names a file that is not there"


@pytest.mark.long
def test_installed_manual_has_no_dead_link(deb: Path, tmp_path: Path) -> None:
    subprocess.run(["dpkg", "--extract", deb, tmp_path], check=True)
    pages = list(tmp_path.rglob("*.md"))
    assert len(pages) > 40 and not [link for page in pages for link in dead_links(page)]


@pytest.mark.parametrize(("status", "shown"), [(0, ""), (1, "stop a b\n")])
def test_upgrade_shows_the_output_of_a_stop_only_if_it_fails(status: int, shown: str) -> None:
    script = text("debian/kisscluster.postrm")
    [function] = re.findall(r"(?ms)^stop_units\(\) \{.*?^\}", script)
    assert "systemctl stop" not in script.replace(function, "")
    lines = f'systemctl() {{ echo "$*" >&2; return {status}; }}\n{function}\nstop_units a b'
    done = subprocess.run(["sh", "-ec", lines], capture_output=True, text=True, check=True)
    assert done.stdout + done.stderr == shown


@pytest.mark.parametrize(("installed", "peer", "is_running", "reason"), [
    ("0.9", {}, True, "this node has version 0.9"),
    ("0.9", {"version": "0.9"}, False, ""),
    ("0.10", {"version": "0.9", "fit": "yes"}, True, "the peer has version 0.9"),
    ("0.10", {"fit": "yes"}, True, "the peer has version 0.1"),
    ("0.10", {"version": "0.10", "fit": "yes"}, True, ""),
    ("0.10", {}, True, ""),
    ("0.11", {"version": "1.0"}, True, ""),
])
def test_upgrade_of_a_running_node_is_refused_if_it_or_its_heard_peer_is_older_than_the_last_release(
        tmp_path: Path, installed: str, peer: dict[str, str], is_running: bool, reason: str) -> None:
    (tmp_path / "peer/local").mkdir(parents=True)
    for name, value in peer.items():
        (tmp_path / "peer/local" / name).write_text(f"{value}\n")
    units = "echo kc-heartbeat.service" if is_running else ":"
    script = f"systemctl() {{ {units}; }}\n{text('debian/kisscluster.preinst')}"
    done = subprocess.run(["sh", "-c", script, "preinst", "upgrade", installed], capture_output=True, text=True,
                          env={**os.environ, "KC_RUN_DIR": str(tmp_path)}, check=False)
    assert done.returncode == bool(reason)
    assert f"not upgraded: {reason}," in done.stderr if reason else not done.stderr
    assert ("gone for good" in done.stderr) is reason.startswith("the peer")

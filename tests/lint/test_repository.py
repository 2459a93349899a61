"""`make repository`: what it publishes, what it refuses, and that a failed run changes nothing."""

from __future__ import annotations

import fcntl
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kisscluster import VERSION
from tests.lab.host import tool
from tests.lab.repository import MAKE, Publisher
from tests.lint.project import ROOT

pytestmark = pytest.mark.long


def tiny_deb(folder: Path, version: str, content: str = "first", name: str = "kisscluster") -> Path:
    tree = folder / f"{name}-{version}-{content}"
    (tree / "DEBIAN").mkdir(parents=True, mode=0o755)
    fields = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: lab\nDescription: {content}\n"
    (tree / "DEBIAN/control").write_text(fields)
    subprocess.run(["dpkg-deb", "-Znone", "--build", tree, f"{tree}.deb"], check=True, capture_output=True)
    return Path(f"{tree}.deb")


@pytest.fixture(scope="module")
def first_run(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Publisher]:
    tool("gpg")
    top = tmp_path_factory.mktemp("first")
    with closing(Publisher(top)) as publisher:
        publisher.publish(tiny_deb(top, "1.0"))
        yield publisher


@pytest.fixture
def publisher(first_run: Publisher, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Publisher:
    """Its repository has version 1.0."""
    monkeypatch.setattr(first_run, "folder", shutil.copytree(first_run.folder, tmp_path / "it's a repository"))
    return first_run


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def refusal(publisher: Publisher, line: str) -> str:
    before = contents(publisher.folder)
    done = publisher.run(line)
    assert done.returncode != 0 and contents(publisher.folder) == before
    return done.stderr


def downloadable(publisher: Publisher) -> list[str]:
    """The versions that this machine's apt verifies and downloads, with a configuration of its own."""
    top = publisher.folder.with_name("apt")
    shutil.rmtree(top, ignore_errors=True)
    for folder in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists", "var/cache/apt"):
        (top / folder).mkdir(parents=True)
    (top / "served").symlink_to(publisher.folder)
    (top / "etc/apt/sources.list").write_text(f"deb [signed-by={top}/served/kisscluster.asc] copy:{top}/served /\n")
    (top / "apt.conf").write_text(f'Dir "{top}";\nDir::State::status "/dev/null";\nAPT::Sandbox::User "root";\n')
    table = publisher.check(f"export APT_CONFIG={top}/apt.conf; apt-get -qq --error-on=any update"
                            " && apt-cache madison kisscluster")
    versions = sorted(re.findall(r"kisscluster \| +(\S+)", table))
    wanted = " ".join(f"kisscluster={version}" for version in versions)
    publisher.check(f"cd {top} && APT_CONFIG={top}/apt.conf apt-get download {wanted}")
    return versions


def test_publishing_a_new_package_keeps_the_older_version_and_signs_no_stray_file(
        publisher: Publisher, tmp_path: Path) -> None:
    shutil.copy(tiny_deb(tmp_path, "9.0"), publisher.folder / "pool/kisscluster_9.0_all.deb")
    deb = tiny_deb(tmp_path, "1.1")
    publisher.check(f"umask 077; {publisher.make_line(deb)}")
    assert downloadable(publisher) == ["1.0", "1.1"]
    assert all(path.stat().st_mode & 0o004 for path in publisher.folder.rglob("*")), "the web server can read it"


def test_publishing_the_same_version_with_other_content_is_refused(publisher: Publisher, tmp_path: Path) -> None:
    line = publisher.make_line(tiny_deb(tmp_path, "1.0", "second"))
    assert "version 1.0 is already published with other content" in refusal(publisher, line)


def test_publishing_into_the_folder_of_another_apt_repository_is_refused(publisher: Publisher, tmp_path: Path) -> None:
    (publisher.folder / "InRelease").unlink()
    (publisher.folder / "Packages").write_text("Package: other\nFilename: ./other.deb\nSHA256: 0\n\n")
    assert "is another repository" in refusal(publisher, publisher.make_line(tiny_deb(tmp_path, "1.1")))


def test_make_repository_expands_a_tilde_in_the_apt_repository_path(publisher: Publisher, tmp_path: Path) -> None:
    line = publisher.make_line(tiny_deb(tmp_path, "1.1"), REPOSITORY="~/apt")
    publisher.check(f"HOME={tmp_path} {line}")
    assert (tmp_path / "apt/InRelease").exists()


@pytest.mark.parametrize(("key", "message"), [("", "no key: expected KEY=NAME"), ("nobody", "no such secret key")])
def test_missing_signing_key_is_refused_before_the_package_is_built(
        publisher: Publisher, key: str, message: str) -> None:
    assert message in refusal(publisher, publisher.make_line(Path(), KEY=key, DEB="", MAKE="false"))


def test_publishing_with_an_expired_signing_key_is_refused(publisher: Publisher) -> None:
    publisher.check("gpg --faked-system-time 20200101T000000 --quick-generate-key expired ed25519 sign 1d")
    assert "KEY=expired has expired" in refusal(publisher, publisher.make_line(Path(), KEY="expired"))


def test_publishing_without_gpg_names_the_package_to_install(publisher: Publisher, tmp_path: Path) -> None:
    line = f"PATH={tmp_path} debian/make-repository key folder"
    assert "gpg is not installed: apt install gpg" in refusal(publisher, line)


@pytest.mark.hours
@pytest.mark.parametrize(("name", "arguments", "message"), [
    ("short", "short rsa1024 sign", "would refuse its algorithm or length"),
    ("dsa", "dsa dsa2048 sign", "would refuse its algorithm or length"),
    ("brainpool", "brainpool brainpoolP256r1 sign", "would refuse its algorithm or length"),
    ("sha1", "--cert-digest-algo SHA1 sha1 rsa2048 sign", "would refuse its self-signature"),
    ("certifier", "certifier ed25519 cert", "cannot sign"),
    ("KISScluster", "'KISScluster 2' ed25519 sign", "matches several keys"),
])
def test_publishing_with_an_unsuitable_gpg_key_is_refused(
        publisher: Publisher, name: str, arguments: str, message: str) -> None:
    publisher.check(f"gpg --quick-generate-key {arguments} never")
    assert message in refusal(publisher, publisher.make_line(Path(), KEY=name))


@pytest.mark.hours
def test_apt_repository_accepts_a_new_signing_key_only_after_the_old_public_key_is_deleted(
        publisher: Publisher, tmp_path: Path) -> None:
    publisher.check("gpg --quick-generate-key successor default default never")
    line = publisher.make_line(tiny_deb(tmp_path, "1.1"), KEY="successor")
    assert "the nodes expect the key" in refusal(publisher, line)
    (publisher.folder / "kisscluster.asc").unlink()
    publisher.check(line)
    assert downloadable(publisher) == ["1.0", "1.1"]


@pytest.mark.hours
def test_signing_key_without_its_passphrase_publishes_nothing(publisher: Publisher, tmp_path: Path) -> None:
    publisher.check("gpg --passphrase secret --quick-generate-key locked ed25519 sign never")
    publisher.check("gpgconf --reload gpg-agent")
    (publisher.folder / "kisscluster.asc").unlink()
    assert "gpg could not sign" in refusal(publisher, publisher.make_line(tiny_deb(tmp_path, "1.1"), KEY="locked"))


@pytest.mark.hours
@pytest.mark.parametrize("renames", range(5))
def test_killed_publishing_leaves_a_usable_apt_repository(publisher: Publisher, tmp_path: Path, renames: int) -> None:
    """The script is killed after that many of its renames. The next run completes the work."""
    (tmp_path / "mv").write_text(f"#!/bin/sh\necho >> {tmp_path}/calls\n"
                                 f'test "$(wc -l < {tmp_path}/calls)" -gt {renames} || exec /bin/mv "$@"\n'
                                 "kill -KILL $PPID\n")
    (tmp_path / "mv").chmod(0o755)
    deb = tiny_deb(tmp_path, "1.1")
    assert publisher.run(f"PATH={tmp_path}:$PATH {publisher.make_line(deb)}").returncode != 0
    assert downloadable(publisher) == (["1.0", "1.1"] if renames == 4 else ["1.0"])
    publisher.publish(deb)
    assert downloadable(publisher) == ["1.0", "1.1"]


@pytest.mark.hours
@pytest.mark.parametrize(("pattern", "message"), [("pool/*", "has changed since"), ("by-hash/*/*", "or damaged")])
def test_publishing_refuses_to_sign_an_apt_repository_in_which_a_file_was_tampered_with(
        publisher: Publisher, tmp_path: Path, pattern: str, message: str) -> None:
    (file,) = publisher.folder.glob(pattern)
    file.write_bytes(file.read_bytes().replace(b"first", b"other"))
    assert message in refusal(publisher, publisher.make_line(tiny_deb(tmp_path, "1.1")))


@pytest.mark.hours
def test_publishing_drops_a_deleted_package_file_from_the_apt_index_and_reports_it(
        publisher: Publisher, tmp_path: Path) -> None:
    (publisher.folder / "pool/kisscluster_1.0_all.deb").unlink()
    assert "no longer offered" in publisher.run(publisher.make_line(tiny_deb(tmp_path, "1.1"))).stderr
    assert downloadable(publisher) == ["1.1"]


@pytest.mark.hours
def test_publishing_refuses_a_damaged_missing_or_foreign_package(publisher: Publisher, tmp_path: Path) -> None:
    cut = tiny_deb(tmp_path, "1.1")
    os.truncate(cut, cut.stat().st_size - 1000)
    assert "is damaged" in refusal(publisher, publisher.make_line(cut))
    assert "no such file" in refusal(publisher, publisher.make_line(tmp_path / "missing.deb"))
    foreign = tiny_deb(tmp_path, "1.1", name="foreign")
    assert "expected a package kisscluster" in refusal(publisher, publisher.make_line(foreign))


@pytest.mark.hours
def test_publishing_is_refused_while_another_run_writes_the_apt_repository(
        publisher: Publisher, tmp_path: Path) -> None:
    lock = os.open(publisher.folder, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "another run is writing" in refusal(publisher, publisher.make_line(tiny_deb(tmp_path, "1.1")))
    finally:
        os.close(lock)


@pytest.mark.hours
def test_manuals_command_publishes_the_apt_repository_twice_and_make_clean_keeps_it(
    publisher: Publisher, tmp_path: Path
) -> None:
    copy = shutil.copytree(ROOT, tmp_path / "source", ignore=shutil.ignore_patterns("build", ".git", "tests"))
    publisher.check(f"cd {copy} && {MAKE} && make clean && {MAKE} && make clean")
    assert [path.name for path in (copy / "build").iterdir()] == ["repository"]
    publisher.folder = copy / "build/repository"
    assert downloadable(publisher) == [VERSION]

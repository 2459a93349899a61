"""Reading a backup from a distant server."""

import random
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.backup.store.restic_store import Download, ResticStore
from tests.unit.backup.store.rest_server import Server, serving

pytestmark = [pytest.mark.long, pytest.mark.needs("containers")]  # for FUSE


def data() -> bytes:
    return random.Random(1).randbytes((36 << 20) + 5)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    with serving(tmp_path) as one:
        yield one


def download(server: Server, etc: Path, snapshot: str, *before: str) -> subprocess.CompletedProcess[bytes]:
    """This returns only when restic has closed its stderr, too."""
    source = Download(ResticStore(f"restic:{server.address}", str(etc)), "web1_2026-12-21_020000", snapshot, str(etc))
    return subprocess.run([*before, *source.command], env=source.environment, capture_output=True, timeout=120)


def test_several_pieces_are_fetched_at_once_and_nothing_stays_mounted(server: Server, tmp_path: Path) -> None:
    snapshot, server.delay = server.save("web1.tar", data()), 0.2
    done = download(server, tmp_path, snapshot)
    assert (done.returncode, done.stdout == data()) == (0, True), done.stderr
    assert max(server.at_once) > 2 and "restic /" not in Path("/proc/mounts").read_text()


def test_damaged_piece_fails_the_download_and_is_not_printed(server: Server, tmp_path: Path) -> None:
    snapshot = server.save("web1.tar", data())
    name, pack = max(server.files.items(), key=lambda item: len(item[1]))
    server.files[name] = pack[: 5 << 20] + bytes(16) + pack[(5 << 20) + 16 :]
    done = download(server, tmp_path, snapshot)
    assert done.returncode and done.stderr and b"Traceback" not in done.stderr
    assert data()[:-1].startswith(done.stdout)


def test_backup_is_read_where_nothing_may_be_mounted(server: Server, tmp_path: Path) -> None:
    done = download(server, tmp_path, server.save("web1.tar", b"disk"), "setpriv", "--bounding-set=-sys_admin")
    assert (done.returncode, done.stdout) == (0, b"disk"), done.stderr


def test_missing_file_is_reported_by_restic(server: Server, tmp_path: Path) -> None:
    done = download(server, tmp_path, server.save("other.tar", b"disk"))
    assert done.returncode and b"not found" in done.stderr

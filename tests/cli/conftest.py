"""A fresh node for each test."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

from kisscluster.base import clock
from kisscluster.cluster.for_tools import rehearsal_inputs
from tests.cli.bad_images import SECRET
from tests.cli.drbd_states import PRIMARY_ALONE
from tests.cli.missing_peer import mark_missing
from tests.cli.node import SILENCE, STUB, FakeNode
from tests.cli.qemu_guest import MIB
from tests.cli.stores import SetClock, Site
from tests.lab.host import require


@pytest.fixture(autouse=True)
def utc(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """UTC has no daylight saving time, so no hour occurs twice."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()


@pytest.fixture(autouse=True)
def rehearsal_clock(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """A rehearsal is due whenever the uptime enters a new interval. That must not happen by chance during a test."""
    stopped = Mock(return_value=clock.boottime())
    monkeypatch.setattr(rehearsal_inputs, "clock", Mock(boottime=stopped))
    return stopped


@pytest.fixture
def node(tmp_path: Path) -> FakeNode:
    return FakeNode(tmp_path)


@pytest.fixture
def site(node: FakeNode, kind: str) -> Iterator[Site]:
    """A guest and a store, for tests with the parameter `kind`."""
    require("root")
    with closing(Site(node, kind)) as found:
        yield found


@pytest.fixture
def set_clock(monkeypatch: pytest.MonkeyPatch) -> SetClock:
    """Let the commands' clock jump to a moment such as 2020-06-10 02:00."""
    def jump(moment: str) -> None:
        shift = datetime.fromisoformat(moment).timestamp() - time.time()
        monkeypatch.setattr(clock, "wall", lambda: time.time() + shift)
    return jump


@pytest.fixture
def target(tmp_path: Path) -> Path:
    """A folder for backups, with a blank, a comma and an umlaut in its name."""
    folder = tmp_path / "Backups, täglich"
    folder.mkdir()
    return folder


@pytest.fixture
def alone(tmp_path: Path) -> FakeNode:
    """node2 is not installed yet, and another system answers at its address. Both guests run here."""
    node = FakeNode(tmp_path)
    mark_missing(node)
    node.links(str(SILENCE._replace(trace=True, unbroken=False)))
    node.facts({"peer/local/lan": None, "peer/boot": None})
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY_ALONE, oos=4096)
        node.facts({f"local/running/{vm}": ""})
        node.ahead(vm).touch()
    for program in ("ssh", "ansible-playbook"):
        stub = tmp_path / "bin" / program
        stub.write_text(STUB.format(log=node.log, answers=tmp_path / "answers"))
        stub.chmod(0o755)
    return node


@pytest.fixture
def small_node(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    """A node of 1 GiB."""
    (node.base / "meminfo").write_text("MemTotal:        1048576 kB\nMemFree: 1 kB\n")
    environment = node.environment
    monkeypatch.setattr(node, "environment", lambda: {**environment(), "KC_MEMINFO": str(node.base / "meminfo")})
    return node


@pytest.fixture
def small_fs(tmp_path: Path) -> Iterator[Path]:
    """A file system of 20 MiB."""
    require("namespaces")
    folder = tmp_path / "small"
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20M", "none", folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    """A file of the node that no backup may reach. It is as large as a disk."""
    (tmp_path / "secret").write_bytes(SECRET.ljust(2 * MIB, b"\0"))
    return tmp_path / "secret"

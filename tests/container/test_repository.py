"""apt installs and upgrades the package from its repository, by the lines of the manual, and no guest stops."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from kisscluster import VERSION
from tests.container.checks import assert_no_write_lost, assert_ran_at_home
from tests.container.conftest import make_healthy, ready
from tests.lab import manual_steps, migration, package
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other
from tests.lab.repository import INSTALL, Publisher, add_source, installed, page_lines, served, type_line

pytestmark = pytest.mark.hours

OLDER = "0.10"
RECOMMENDED = ["python3-virt-firmware"]  # apt would fetch it from Debian 13, which the nodes cannot reach
UPGRADE, CHECK = page_lines("upgrade", "With apt alone")
SETTLED = "cd /run/kisscluster && grep -q unbroken=yes links && test -e even/web1"
LONGEST_PAUSE, PATIENCE = 3.0, 60  # seconds


@pytest.fixture
def publisher(tmp_path: Path) -> Iterator[Publisher]:
    with closing(Publisher(tmp_path)) as publisher:
        yield publisher


def refused_after_a_change(pair: ContainerPair, files: list[Path], old: bytes, new: bytes, line: str) -> list[str]:
    """What the line prints on each node, while the server's files are changed."""
    originals = {file: file.read_bytes() for file in files}
    assert all(old in content for content in originals.values()) and len(old) == len(new)
    for file, content in originals.items():
        file.write_bytes(content.replace(old, new, 1))
    results = [type_line(pair, node, line, check=False) for node in NODES]
    for file, content in originals.items():
        file.write_bytes(content)
    assert [result.returncode for result in results] == [100, 100] and installed(pair) == ["", ""]
    return [result.stdout for result in results]


@pytest.mark.parametrize("suite", ["bookworm", pytest.param("testing", marks=pytest.mark.rare)])
def test_apt_refuses_a_tampered_repository_and_installs_the_signed_package(publisher: Publisher, suite: str) -> None:
    """node2 has Debian 13."""
    publisher.publish(package.deb())
    folder = publisher.folder
    with closing(ContainerPair(None, suites={"node1": suite})) as pair, served(publisher, pair):
        for node in NODES:
            output = add_source(publisher, pair, node)
            assert not [line for line in output.splitlines() if line.startswith(("W:", "N:", "Warning:", "Notice:"))]
        (deb,) = folder.glob("pool/*")
        for output in refused_after_a_change(pair, [deb], b"100644", b"100666", INSTALL):
            assert "Hash Sum mismatch" in output
        afresh = "rm -r /var/lib/apt/lists/*; apt update"
        indexes = [folder / "Packages", *folder.glob("by-hash/*/*")]
        for output in refused_after_a_change(pair, indexes, b"Section: admin", b"Section: games", afresh):
            assert "Hash Sum mismatch" in output
        for output in refused_after_a_change(pair, [folder / "InRelease"], b"Label: K", b"Label: M", afresh):
            assert "is not signed" in output
        for node in NODES:
            type_line(pair, node, f"apt update && {INSTALL} && kc-status --version")
        assert installed(pair) == [VERSION, VERSION]


@pytest.fixture
def pair(publisher: Publisher, request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    """Marked guests run on the last release, and the repository also has this checkout's version."""
    older = package.released(package.RELEASED[-1])
    publisher.publish(older, package.deb())
    suite = getattr(request, "param", "trixie")
    more = RECOMMENDED if suite == "trixie" else []
    with closing(ContainerPair(older, more, dict.fromkeys(NODES, suite))) as pair:
        make_healthy(pair)
        for vm, settings in VMS.items():
            mark(pair, settings.home, vm)
        with served(publisher, pair):
            for node in NODES:
                add_source(publisher, pair, node)
            yield pair


def assert_undisturbed(pair: ContainerPair, start: float) -> None:
    pair.wait(lambda: ready(pair), PATIENCE, "kc-status lists no problem")
    for vm, settings in VMS.items():
        assert_ran_at_home(pair, vm, start, LONGEST_PAUSE)
        assert marked(pair, settings.home, vm)


def assert_fails_over(pair: ContainerPair, vm: str) -> None:
    survivor = other(VMS[vm].home)
    pair.power_off(VMS[vm].home)
    moment = time.monotonic()
    pair.wait(lambda: pair.dots(vm).after(moment, survivor), PATIENCE, f"{vm} runs on {survivor}")
    assert_no_write_lost(pair, vm, survivor)


@pytest.mark.parametrize("pair", ["bookworm"], indirect=True)
def test_apt_upgrade_on_both_nodes_at_once_disturbs_no_guest(pair: ContainerPair) -> None:
    """On Debian 12, where apt would keep the package back for a new recommendation that it cannot install."""
    start = time.monotonic()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: type_line(pair, node, UPGRADE), NODES))
    assert installed(pair) == [VERSION, VERSION]
    assert_undisturbed(pair, start)


def test_apt_upgrade_and_downgrade_on_one_node_disturb_no_guest(pair: ContainerPair) -> None:
    start = time.monotonic()
    type_line(pair, "node1", UPGRADE)
    assert installed(pair) == [VERSION, OLDER]
    pair.wait(lambda: not type_line(pair, "node1", CHECK, check=False).returncode, PATIENCE, "node1 is healthy")
    for line in (*page_lines("upgrade", "Back to an older version"), UPGRADE):
        type_line(pair, "node1", line)
    assert installed(pair) == [OLDER, OLDER]
    assert_undisturbed(pair, start)
    type_line(pair, "node2", UPGRADE)
    pair.wait(lambda: pair.run("node2", SETTLED, check=False).returncode == 0, PATIENCE, "node2 may take over")
    assert_fails_over(pair, "web1")


@pytest.mark.rare
def test_apt_upgrade_on_the_only_living_node_stops_no_guest(pair: ContainerPair) -> None:
    assert_fails_over(pair, "web2")
    mark(pair, "node1", "web2")
    type_line(pair, "node1", UPGRADE)
    pair.wait(lambda: "node2 is dead" in pair.run("node1", "kc-status", check=False).stdout, PATIENCE, "node1 decides")
    moment = time.monotonic()
    pair.wait(lambda: all(pair.dots(vm).after(moment, "node1") for vm in VMS), PATIENCE, "both guests write")
    assert all(marked(pair, "node1", vm) for vm in VMS)


@pytest.mark.rare
def test_a_node_takes_over_while_its_new_package_is_only_unpacked(pair: ContainerPair) -> None:
    """A large `apt upgrade` leaves it so for minutes: the old heartbeat runs beside the new commands."""
    type_line(pair, "node1", "apt-get download kisscluster && dpkg --unpack kisscluster_*.deb")
    assert_fails_over(pair, "web2")


@pytest.mark.rare
def test_apt_upgrade_during_a_migration_restarts_no_guest(pair: ContainerPair) -> None:
    """The restart of a heartbeat may cancel the migration. The next one must work."""
    migration.fill(pair, "node1", "web1", 32, migration.RANDOM)
    pair.net.narrow("node2", "storage", True)
    with ThreadPoolExecutor() as pool:
        migrate = pool.submit(pair.run, "node1", "kc-migrate web1", 180, check=False)
        receives = "pgrep -x kc-web1"
        pair.wait(lambda: not pair.run("node2", receives, check=False).returncode, PATIENCE, "the migration begins")
        list(pool.map(lambda node: type_line(pair, node, UPGRADE), NODES))
        assert not migrate.done(), "the migration outlasts the upgrade"
        pair.net.narrow("node2", "storage", False)
        if migrate.result().returncode:
            pair.wait(lambda: ready(pair), PATIENCE, "kc-status lists no problem")
            pair.run("node1", "kc-migrate web1", 180)
    moment = time.monotonic()
    pair.wait(lambda: pair.dots("web1").after(moment, "node2"), PATIENCE, "web1 writes on node2")
    assert installed(pair) == [VERSION, VERSION] and marked(pair, "node2", "web1")


def test_manuals_commands_for_removing_the_package_from_a_node_keep_the_guests_running(pair: ContainerPair) -> None:
    type_line(pair, "node1", UPGRADE)
    type_line(pair, "node2", UPGRADE)
    pair.wait(lambda: ready(pair), PATIENCE, "kc-status lists no problem")
    (step,) = manual_steps.steps(manual_steps.section("install-by-hand", "Remove KISScluster"))
    for line in step.lines:
        type_line(pair, "node1", line)
    pair.run("node1", "cd /etc/kisscluster && test ! -e secret && test -e vm/web1.conf")
    assert installed(pair) == ["", VERSION] and all(marked(pair, "node2", vm) for vm in VMS)


@pytest.mark.rare
def test_unattended_upgrades_upgrades_the_package_only_if_its_origin_is_allowed(publisher: Publisher) -> None:
    older = package.released(package.RELEASED[-1])
    publisher.publish(older, package.deb())
    with closing(ContainerPair(older, [*RECOMMENDED, "unattended-upgrades"])) as pair, served(publisher, pair):
        add_source(publisher, pair, "node1")
        type_line(pair, "node1", "unattended-upgrade")
        assert installed(pair) == [OLDER, OLDER]
        type_line(pair, "node1", """echo 'Unattended-Upgrade::Origins-Pattern:: "o=KISScluster";'"""
                                 " > /etc/apt/apt.conf.d/60origin && unattended-upgrade")
        assert installed(pair) == [VERSION, OLDER], "only its origin kept it back"

"""Fixtures of the container pair: `lab` is two nodes without a running KISScluster, `cluster` a healthy pair."""

from __future__ import annotations

import time
from collections.abc import Collection, Generator, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.container.definitions import DEFAULTS, create_folder
from tests.lab import container_root, isolate, package, setup
from tests.lab.console import Serial
from tests.lab.container import DISKS, OPEN, ContainerPair
from tests.lab.pair import NODES, VMS, Vm, has_all_writes, wait

RECOVERY = 6.0  # seconds; a new pair takes eight
HANDLER = ". /etc/fence-answer"


def sample(cases: Iterable[str], *chosen: str, hours: Collection[str] = ()) -> list[Any]:
    """The test's own target runs the chosen ones, `make worlds` those in `hours`, `make rare` the rest."""
    marks = dict.fromkeys(cases, [pytest.mark.rare])
    assert not (unknown := {*chosen, *hours} - marks.keys()), f"no such case: {unknown}"
    marks |= dict.fromkeys(hours, [pytest.mark.hours]) | dict.fromkeys(chosen, [])
    return [pytest.param(name, marks=marks[name]) for name in marks]


@pytest.fixture(scope="session")
def containers() -> Iterator[ContainerPair]:
    """The pair that most tests share."""
    isolate.enter()
    container_root.layers(None)  # this build takes longest, and another pytest may build the package meanwhile
    pair = ContainerPair(package.deb())
    yield pair
    pair.close()


@contextmanager
def third_guest(home: str = "node1") -> Iterator[None]:
    """Add the guest web3 to every pair that is created or renewed meanwhile."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(VMS, "web3", Vm(home, 12, 7792))
        patch.setitem(DISKS, "web3", f"{container_root.DISKS}/web3")
        yield


@pytest.fixture
def lab(containers: ContainerPair) -> ContainerPair:
    """Two freshly installed nodes with connected disks. KISScluster is not started."""
    pair = containers
    if not idle(pair):
        pair.renew()
        setup.write_resources(pair, DISKS, handler=HANDLER)
        for node in NODES:
            pair.run(node, "drbdadm adjust all")
        pair.wait(lambda: connected(pair), 5, "the disks are connected")
    for node in NODES:
        pair.write(node, "/etc/fence-answer", "exit 1")
    return pair


@pytest.fixture
def cluster(containers: ContainerPair) -> ContainerPair:
    """A healthy pair with its guests at home. The previous test's pair is reused if it is healthy."""
    if not recovered(containers):
        make_healthy(containers)
    return containers


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    """A new healthy pair for one test. Many files replace this fixture."""
    with closing(ContainerPair(package.deb())) as made:
        make_healthy(made)
        yield made


@pytest.fixture
def serial(pair: ContainerPair) -> Iterator[Serial]:
    """The console of the guest `shop`."""
    with closing(Serial(pair)) as console:
        yield console


@pytest.fixture
def defaults() -> str:
    """The text of defaults.yml in `definitions`. A file with other guests replaces this fixture."""
    return DEFAULTS


@pytest.fixture
def definitions(tmp_path: Path, defaults: str) -> Path:
    return create_folder(tmp_path, defaults)


def recovered(pair: ContainerPair) -> bool:
    """Is the pair healthy, or does it recover in less time than a new pair takes?"""
    end = time.monotonic() + RECOVERY
    if pair.spoiled or not both_run(pair) or configuration(pair) != pair.configuration:
        return False
    if any("fails" in pair.run(node, "ls /var/lib/kisscluster/words", check=False).stdout for node in NODES):
        return False  # with the next test's death, that node would get no guests back
    while not healthy(pair):
        if time.monotonic() > end or not (all(runs(pair, vm, VMS[vm].home) for vm in VMS) and connected(pair)):
            return False
        time.sleep(0.2)
    return True


def make_healthy(pair: ContainerPair, guest: Mapping[str, object] = setup.GUESTS) -> None:
    """Renew and configure the pair, and wait until its guests run. `guest`: the keys of every guest."""
    pair.renew()
    setup.write_config(pair, DISKS, guest, **setup.SETTINGS)
    setup.start(pair)
    wait(lambda: healthy(pair), 60, "the pair is healthy", 0.2)
    pair.configuration = configuration(pair)


def configuration(pair: ContainerPair) -> list[str]:
    """Checksums of each node's configuration files."""
    sums = "cksum /etc/kisscluster/kisscluster.conf /etc/kisscluster/vm/*.conf /etc/drbd.d/*"
    return [pair.run(node, sums, check=False).stdout for node in NODES]


def idle(pair: ContainerPair) -> bool:
    """Are both nodes as the fixture `lab` makes them?"""
    command = f"grep -q '{HANDLER}' /etc/drbd.d/web1.res && ! grep Primary $KC_PROC_DRBD"
    return (not pair.spoiled and connected(pair)
            and not any(pair.run(node, command, check=False).returncode for node in NODES))


def both_run(pair: ContainerPair) -> bool:
    """Are both nodes on, and not about to boot?"""
    return all(pair.nodes[node].process for node in NODES)


def connected(pair: ContainerPair) -> bool:
    """Are both nodes on, and does each report all disks as in sync?"""
    if not both_run(pair):
        return False
    texts = [pair.run(node, "cat $KC_PROC_DRBD").stdout for node in NODES]
    return all(text.count("cs:Connected") == text.count("UpToDate/UpToDate") == len(VMS) for text in texts)


def healthy(pair: ContainerPair) -> bool:
    """Does each guest run at home with all its writes mirrored, and is each node ready for a failover?"""
    return (both_run(pair) and has_all_writes(pair)
            and all(runs(pair, vm, VMS[vm].home) for vm in VMS) and connected(pair) and ready(pair))


def ready(pair: ContainerPair) -> bool:
    """Does kc-status report no problem on either node, and could each node start every guest?"""
    probe = "kc-status -q" + "".join(f" && test -e /run/kisscluster/even/{vm}" for vm in VMS)
    return all(pair.run(node, probe, check=False).returncode == 0 for node in NODES)


def runs(pair: ContainerPair, vm: str, node: str) -> bool:
    """Does the guest print its dots on that node only?"""
    recent = pair.dots(vm).after(time.monotonic() - 1)
    return bool(recent) and all(dot.node == node for dot in recent)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    """After a failed test, show both nodes' state and journal, and have the pair renewed."""
    report: pytest.TestReport = (yield).get_result()
    if report.failed:
        for pair in OPEN:
            pair.spoiled = True
            for node in NODES:
                report.sections.append((f"story of {node}", pair.story(node)))

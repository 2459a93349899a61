"""The playbooks `install` and `upgrade` take the package from the repository, with the variables of its page."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from kisscluster import VERSION
from tests.container.conftest import make_healthy
from tests.lab import container_root, package
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_13, ControlMachine, changed
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS
from tests.lab.repository import Publisher, installed, page_lines, prepare, served

pytestmark = pytest.mark.hours

NEWER = "99.0"
SETTINGS = {
    **yaml.safe_load("\n".join(page_lines("install-by-hand", "Install with Ansible"))), "kisscluster_deb": "",
    **{f"kisscluster_manage_{part}": False for part in ("kernel", "lvm", "time")},
    "upgrade_reboot": "needed", "upgrade_return_seconds": 120,
}


@pytest.fixture
def publisher(tmp_path: Path) -> Iterator[Publisher]:
    with closing(Publisher(tmp_path)) as publisher:
        publisher.publish(package.deb())
        (tmp_path / "kisscluster.asc").symlink_to(publisher.folder / "kisscluster.asc")
        yield publisher


def sources(pair: ContainerPair) -> list[str]:
    return [pair.run(node, "grep -r . /etc/apt/sources.list.d /etc/apt/keyrings", check=False).stdout for node in NODES]


def test_install_playbook_installs_from_the_apt_repository_and_gives_a_replaced_node_its_peers_version(
    publisher: Publisher, tmp_path: Path
) -> None:
    with closing(ContainerPair(None)) as pair, served(publisher, pair):
        control = ControlMachine(pair, tmp_path, SETTINGS)
        assert f"kisscluster {VERSION} will be installed on node1 and node2" in control.play("--check")
        assert sources(pair) == ["", ""] and installed(pair) == ["", ""]
        control.play()
        assert installed(pair) == [VERSION, VERSION]

        publisher.publish(package.newer(tmp_path, NEWER))
        pair.nodes["node2"].renew()
        pair.power_on("node2")
        prepare(pair, "node2")
        control.authorise_key("node2")
        control.play(program=DEBIAN_13)
        assert installed(pair) == [VERSION, VERSION]
        control.wait_until_healthy(20)


@pytest.fixture
def control(publisher: Publisher, tmp_path: Path) -> Iterator[ControlMachine]:
    """A running pair that was installed from a package file."""
    with closing(ContainerPair(package.deb())) as pair:
        make_healthy(pair)
        for node in NODES:
            pair.write(node, "/etc/environment", "".join(f"{k}={v}\n" for k, v in container_root.ENVIRONMENT.items()))
        with served(publisher, pair):
            yield ControlMachine(pair, tmp_path, SETTINGS)


def test_upgrade_playbook_installs_a_newer_package_from_the_apt_repository_and_restarts_no_guest(
    control: ControlMachine, publisher: Publisher
) -> None:
    pair = control.pair
    assert isinstance(pair, ContainerPair)
    for vm, settings in VMS.items():
        mark(pair, settings.home, vm)
    publisher.publish(package.newer(control.top, NEWER))
    assert control.play("--check", playbook="upgrade", program=DEBIAN_13).count("Would upgrade: kisscluster") == 2
    assert sources(pair) == ["", ""]
    assert "Upgrade the collection" in control.play(playbook="upgrade")
    assert installed(pair) == [NEWER, NEWER] and all(marked(pair, "node1", vm) for vm in VMS)


@pytest.mark.rare
def test_upgrade_playbook_moves_no_guest_if_the_apt_repository_is_wrong_or_nothing_can_be_upgraded(
    control: ControlMachine, publisher: Publisher
) -> None:
    pair = control.pair
    assert isinstance(pair, ContainerPair)
    assert "nothing newer" in control.play(playbook="upgrade", program=DEBIAN_13)
    working = sources(pair)
    publisher.publish(package.newer(control.top, NEWER))
    wrong = control.top / "wrong.asc"
    publisher.check(f"gpg --quick-generate-key wrong ed25519 sign && gpg --armor --export wrong > {wrong}")
    for variables, message in (
        ({"kisscluster_repository_key": str(wrong)}, "is not signed."),
        ({"kisscluster_repository_key": ""}, "expected the path of the repository's public key"),
        ({"kisscluster_repository": "http://apt.example.org:81/kisscluster"}, "Unable to connect"),
        ({"kisscluster_deb": str(package.deb())}, "Remove one of them"),
    ):
        assert message in control.play(playbook="upgrade", variables=variables, expect=2)
    pair.run("node2", "apt-mark hold kisscluster")
    assert "on hold on node2, so the nodes" in control.play(playbook="upgrade", expect=2)
    pair.run("node1", "apt-mark hold kisscluster")
    output = control.play(playbook="upgrade", variables={"kisscluster_repository": ""})
    assert f"stays at {VERSION}: it is on hold" in output and changed(output) == [0, 0]
    assert sources(pair) == working and installed(pair) == [VERSION, VERSION]
    for vm, settings in VMS.items():
        assert {dot.node for dot in pair.dots(vm).after(0)} == {settings.home}

"""An error in a configuration file stops no guest: the last good copy is used."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.cluster.observe.last_good_config import as_running, good_vm, known_vms, load_config, save_config
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.node import FakeNode


@pytest.fixture(autouse=True)
def environment(node: FakeNode) -> Iterator[None]:
    with mock.patch.dict(os.environ, node.environment()):
        yield


def local_node(node: FakeNode) -> LocalNode:
    state = State(str(node.lib))
    return LocalNode(State(str(node.run)), state, load_config(str(node.etc / "kisscluster.conf"), state))


def memory(node: FakeNode) -> dict[str, int]:
    return {vm.name: vm.memory for vm in known_vms(local_node(node))[0]}


@pytest.mark.parametrize("edit", [
    lambda text: text.replace("[nodes]", "[nodes"),
    lambda text: text.replace("ping = 192.0.2.1", "ping = 192.0.2"),
    lambda text: text.replace("node1", "node3"),
    lambda text: None,
], ids=["syntax", "value", "name", "gone"])
def test_commands_use_the_last_good_copy_of_a_broken_kisscluster_conf(
        node: FakeNode, edit: Callable[[str], str | None]) -> None:
    """The guests stay protected, and the error is reported to both nodes."""
    file = node.etc / "kisscluster.conf"
    text = edit(file.read_text())
    before = local_node(node)
    save_config(before)
    file.unlink() if text is None else file.write_text(text)
    now = local_node(node)
    assert now.config._replace(mistake="") == before.config and str(file) in now.config.mistake
    assert node.tick().stdout.startswith("decision=home")
    assert (node.run / "local/wrong/config").read_text().startswith(f"the configuration is wrong: {file}: ")
    output = node.call("kc-status").stdout
    mend = f"scp -p node2:{file} {file}" if text is None else f"editor {file}"
    assert output.count(now.config.mistake) == 1 and f"\n    {mend}\n" in output
    assert node.call("kc-configure").returncode == 78, "a file with an error is not distributed"


def test_last_good_configuration_is_used_after_the_host_name_has_changed(node: FakeNode) -> None:
    before = local_node(node)
    save_config(before)
    with mock.patch.dict(os.environ, KC_NODE="localhost"):
        now = local_node(node)
    assert now.config._replace(mistake="") == before.config
    assert "this host's name is 'localhost': expected node1 or node2" in now.config.mistake


def test_broken_kisscluster_conf_is_an_error_without_a_good_copy(node: FakeNode) -> None:
    (node.etc / "kisscluster.conf").write_text("cluster =")
    with pytest.raises(Failure, match=r"kisscluster\.conf"):
        local_node(node)


def test_commands_use_the_last_good_copy_of_a_broken_guest_configuration(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    good = file.read_text()
    file.chmod(0o600)
    save_config(local_node(node))
    assert (node.lib / "good/vm/web1.conf").stat().st_mode & 0o777 == 0o600, "it may hold a password"
    file.write_text(good + "memory = 9\n")
    assert memory(node) == {"web1": 64, "web2": 64}
    assert any(str(file) in line for line in known_vms(local_node(node))[1])
    assert node.call("kc-vm-start", "web1").returncode == 78, "the administrator who has just edited it gets the error"
    save_config(local_node(node))
    assert memory(node)["web1"] == 64, "a broken file is never saved as the good copy"
    file.write_text(good.replace("64", "128"))
    save_config(local_node(node))
    file.write_text("")
    assert memory(node)["web1"] == 128


@pytest.mark.parametrize("where", ["local", "peer/local"])
def test_last_good_copy_of_a_deleted_guest_configuration_is_kept_only_while_the_guest_runs(
        node: FakeNode, where: str) -> None:
    save_config(local_node(node))
    (node.etc / "vm/web1.conf").unlink()
    assert "web1" not in memory(node)
    node.facts({f"{where}/running/web1": ""})
    vms, mistakes = known_vms(local_node(node))
    assert [vm.name for vm in vms] == ["web1", "web2"]
    assert mistakes == [f"{node.etc}/vm/web1.conf: not found, and the guest runs: "
                        "copy it from node2, or retire the guest with kc-vm-stop web1"]
    save_config(local_node(node))
    assert good_vm(local_node(node), "web1").memory == 64
    node.facts({f"{where}/running/web1": None})
    save_config(local_node(node))
    assert not list(node.lib.rglob("web1.conf"))


def test_missing_configuration_of_a_guest_on_the_peer_is_reported(node: FakeNode) -> None:
    node.facts({"peer/local/running/shop": ""})
    vms, mistakes = known_vms(local_node(node))
    assert [vm.name for vm in vms] == ["web1", "web2"]
    assert len(mistakes) == 1 and mistakes[0].startswith(f"{node.etc}/vm/shop.conf: not found, and the guest runs: ")


def test_configuration_that_a_running_guest_started_with_is_kept_when_its_file_is_edited(node: FakeNode) -> None:
    """A migration needs it. A version that this node never had is not guessed."""
    file = node.etc / "vm/web2.conf"
    text = file.read_text()

    def edit(memory: int) -> None:
        file.write_text(text.replace("64", str(memory)))
        save_config(local_node(node))

    save_config(local_node(node))
    old = good_vm(local_node(node), "web2")
    node.facts({"peer/local/running/web2": "", "peer/local/definition/web2": old.edition})
    assert "older definition" not in node.call("kc-status").stdout
    for size in (128, 256):
        edit(size)
        now = local_node(node)
        assert as_running(now, good_vm(now, "web2"), old.edition) == old
        assert good_vm(now, "web2").memory == size
        assert as_running(now, good_vm(now, "web2"), "12345678") is None
        assert as_running(now, good_vm(now, "web2"), None) == good_vm(now, "web2"), "release 0.1 reports no edition"
    assert "runs with an older definition" in node.call("kc-status").stdout
    file.write_text(text + "order = 7  # no other machine\n")
    assert "older definition" not in node.call("kc-status").stdout


def test_running_guest_keeps_its_kisscluster_hardware_version_when_the_pairs_default_changes(node: FakeNode) -> None:
    """The new default applies at the guest's next start."""
    save_config(local_node(node))
    old = good_vm(local_node(node), "web2")
    node.facts({"peer/local/running/web2": "", "peer/local/definition/web2": old.edition})
    conf, file = node.etc / "kisscluster.conf", node.etc / "vm/web2.conf"
    conf.write_text(f"hardware = 5\n{conf.read_text()}")
    for text in (file.read_text(), file.read_text().replace("64", "128")):
        file.write_text(text)
        save_config(local_node(node))
        now = good_vm(local_node(node), "web2")
        assert now.hardware == 5 and as_running(local_node(node), now, old.edition) == old
        assert as_running(local_node(node), now, now.edition) == now
    assert "runs with an older definition" in node.call("kc-status").stdout


def test_full_disk_does_not_destroy_the_last_good_copy_of_a_configuration(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    save_config(local_node(node))
    kept: Path = node.lib / "good/vm/web1.conf"
    before = kept.read_text()
    (node.etc / "vm/web2.conf").unlink()
    save_config(local_node(node))
    (node.etc / "vm/web1.conf").write_text(before + "order = 3\n")
    monkeypatch.setattr(os, "fsync", mock.Mock(side_effect=OSError(28, "No space left on device")))
    with pytest.raises(OSError, match="No space"):
        save_config(local_node(node))
    assert [file.name for file in kept.parent.iterdir()] == ["web1.conf"] and kept.read_text() == before


def test_saving_copies_of_the_configuration_is_put_off_while_guests_start(node: FakeNode) -> None:
    """Each copy waits for the disk, and together they would delay the failover."""
    node.settle()
    node.facts({"kept": None, "plan": "start:web1"})
    (node.lib / "good/vm/web2.conf").unlink()
    assert node.tick().returncode == 0
    assert not (node.run / "kept").exists() and not (node.lib / "good/vm/web2.conf").exists()
    node.facts({"plan": "none"})
    node.settle()
    assert (node.run / "kept").exists() and (node.lib / "good/vm/web2.conf").exists()

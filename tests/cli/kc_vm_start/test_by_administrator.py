"""kc-vm-start as the administrator types it: it asks systemd, and waits for the guest."""

import pytest

from tests.cli.node import FakeNode


def test_vm_start_clears_the_stopped_and_failed_flags_and_starts_the_guests_systemd_unit(node: FakeNode) -> None:
    with node.qemu():
        done = node.call("kc-vm-start", "web1")
    assert (done.returncode, node.called()[:2]) == (0, ["systemctl --no-block reset-failed kc-vm@web1.service",
                                                       "systemctl start kc-vm@web1.service"])
    node.facts({"local/stopped/web1": "yes 3", "local/failed/web1": ""})
    with node.qemu():
        done = node.call("kc-vm-start", "web1")
    assert done.returncode == 0
    assert node.called()[:2] == ["systemctl --no-block reset-failed kc-vm@web1.service",
                                 "systemctl start kc-vm@web1.service"]
    assert (node.run / "local/stopped/web1").read_text() == "no 4\n"
    assert not (node.run / "local/failed/web1").exists()


def test_successful_vm_start_clears_failure_flags_that_were_set_during_the_start(node: FakeNode) -> None:
    marks = [node.run / f"local/{name}/web1" for name in ("failed", "unready")]
    node.answer("systemctl", "start", "; ".join(f"mkdir -p {mark.parent}; touch {mark}" for mark in marks))
    with node.qemu():
        assert node.call("kc-vm-start", "web1").returncode == 0
    assert not [mark for mark in marks if mark.exists()]


def test_failed_vm_start_prints_qemus_error_message(node: FakeNode) -> None:
    """systemd keeps restarting the guest, which is no success."""
    node.answer("systemctl", "is-active", "echo failed; exit 3")
    error = "qemu-system-x86_64: -device nosuch: 'nosuch' is not a valid device model name"
    node.answer("journalctl", "-q", f"""echo started; echo "{error}"; echo 'kc-vm-stop: tidied up'""")
    done = node.call("kc-vm-start", "web1")
    assert (done.returncode, done.stdout) == (69, "vm=web1 running=no\n")
    assert done.stderr == "kc-vm-start: web1: -device nosuch: 'nosuch' is not a valid device model name\n"


def test_vm_start_waits_for_the_peer_to_start_a_guest_that_belongs_there(node: FakeNode) -> None:
    done = node.call("kc-vm-start", "--timeout", "0.3", "web2")
    assert (done.returncode, node.called()) == (124, ["systemctl --no-block reset-failed kc-vm@web2.service"])
    node.facts({"peer/local/running/web2": ""})
    assert node.call("kc-vm-start", "web2").stdout == "vm=web2 running=node2\n"


@pytest.mark.parametrize("mark", ["failed", "off"])
def test_vm_start_fails_with_an_ssh_command_if_the_guest_failed_or_powered_off_on_the_peer(
        node: FakeNode, mark: str) -> None:
    node.facts({f"peer/local/{mark}/web2": ""})
    done = node.call("kc-vm-start", "web2")
    assert (done.returncode, node.called()) == (1, ["systemctl --no-block reset-failed kc-vm@web2.service"])
    assert "ssh -t node2 kc-vm-start " in done.stderr


def test_peers_guest_starts_here_if_only_this_node_has_an_up_to_date_disk(node: FakeNode) -> None:
    node.drbd("web2", "SyncSource Secondary/Secondary UpToDate/Inconsistent r")
    with node.qemu(vm="web2"):
        assert node.call("kc-vm-start", "web2").returncode == 0
    assert "systemctl start kc-vm@web2.service" in node.called()

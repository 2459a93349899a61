"""The cleanup at the end of a migration, with a fake QEMU."""

import pytest

from tests.cli.drbd_states import SECONDARY
from tests.cli.fake_qemu import fake_qemu
from tests.cli.migration import RESET_UNITS, begin_migration, peer_finishes, sender
from tests.cli.node import FakeNode


def test_migration_sender_stops_the_kc_promote_unit_before_it_kills_a_qemu_that_does_not_quit(node: FakeNode) -> None:
    """If QEMU were killed while its unit is active, systemd would restart it."""
    begin_migration(node)
    peer_finishes(node, SECONDARY)
    lives = f"kill -0 $(cat {node.run}/vm/web1/pid) && echo it lives >> {node.log}"
    node.answer("systemctl", "--no-block", f'[ "$2" = stop ] && {lives}')
    with fake_qemu(node, sender("completed")) as fake, node.beating():
        fake.quits = False
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert fake.was_asked("quit") and fake.process.wait(60) == -9
    assert node.called() == ["drbdadm secondary web1", "systemctl --no-block stop kc-promote@web1.service", "it lives",
                             "drbdadm net-options --allow-two-primaries=no web1", *RESET_UNITS]


def test_migration_counts_as_running_until_drbd_forbids_two_primaries_again(node: FakeNode) -> None:
    """This is a second run, after the first was killed."""
    node.drbd("web1", SECONDARY)
    node.facts({"local/outgoing/web1": "gone"})
    node.answer("drbdadm", "net-options", "exit 10")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 75
    assert (node.run / "local/outgoing/web1").exists()
    node.drbd("web1", "StandAlone Secondary/Unknown UpToDate/DUnknown r")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert not (node.run / "local/outgoing/web1").exists()


@pytest.mark.parametrize(("mark", "report"), [("local/outgoing/web1", "gone"), ("local/incoming/web1", "16010 ready")])
def test_migration_counts_as_running_until_the_units_of_a_demoted_disk_have_stopped(
        node: FakeNode, mark: str, report: str) -> None:
    """Otherwise a failover would start the guest without promoting its disk."""
    node.drbd("web1", SECONDARY)
    node.facts({mark: report})
    node.answer("systemctl", "stop", f"test -e {node.base}/stopped || exit 1")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 75
        assert (node.run / mark).exists()
        (node.base / "stopped").touch()
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert not (node.run / mark).exists()

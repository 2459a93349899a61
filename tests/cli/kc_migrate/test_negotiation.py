"""kc-migrate: how the nodes choose compression, and what happens if it fails."""

import ctypes
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from kisscluster.base import link_speed
from tests.cli.drbd_states import BOTH_PRIMARY, PRIMARY, SECONDARY
from tests.cli.fake_qemu import FakeQemu, fake_qemu
from tests.cli.migration import begin_migration, peer_finishes, receiver, report, sender
from tests.cli.node import FakeNode, until
from tests.lab.host import require

pytestmark = pytest.mark.long

LOCAL_IP, PEER_IP = "10.0.0.1", "10.0.0.2"  # on the storage link
CLONE_NEWNET = 0x40000000


@pytest.fixture
def large_guest(node: FakeNode) -> Iterator[None]:
    """web1 is worth compressing, and both nodes have zstd. A network namespace holds both storage addresses."""
    require("namespaces")
    file, libc = node.etc / "vm/web1.conf", ctypes.CDLL(None)
    file.write_text(file.read_text().replace("= 64", "= 1024"))
    node.facts({"local/zstd": "1000000", "peer/local/zstd": "1000000"})
    with open("/proc/thread-self/ns/net") as usual:
        assert libc.unshare(CLONE_NEWNET) == 0
        try:
            lines = f"link set lo up\naddress add {LOCAL_IP} dev lo\naddress add {PEER_IP} dev lo\n"
            subprocess.run(["ip", "-batch", "-"], input=lines, text=True, check=True)
            yield
        finally:
            assert libc.setns(usual.fileno(), CLONE_NEWNET) == 0


@pytest.mark.parametrize(("report", "compressed"), [("zstd 11.00", True), ("plain 11.00", False), ("ready", False)])
@pytest.mark.usefixtures("large_guest")
def test_migration_sender_offers_compression_and_follows_the_receivers_choice(
        node: FakeNode, report: str, compressed: bool) -> None:
    begin_migration(node, "16010")
    peer_finishes(node, SECONDARY)
    offer = node.run / "local/offer/web1"
    with fake_qemu(node, sender("completed")) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(offer.exists)
        assert link_speed.measure(LOCAL_IP, int(offer.read_text()), PEER_IP)
        node.facts({"peer/local/incoming/web1": f"16010 {report}"})
        assert process.wait(30) == 0
        assert fake.multifd() == [compressed] and fake.was_asked("quit")
    assert not offer.exists() and not (node.run / "method/web1").exists()
    assert report == "ready" or (node.run / "link").read_text() == "0 11.00\n"


@pytest.mark.usefixtures("large_guest")
def test_failed_compressed_migration_is_repeated_without_compression(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        is_plain = fake.was_asked("migrate", 2)
        return sender("completed" if is_plain else "failed")(command, fake)
    begin_migration(node, "16010 zstd 11.00")
    node.facts({"local/standby": "1 yes"})
    peer_finishes(node, PRIMARY)
    offer = node.run / "local/offer/web1"
    with fake_qemu(node, answer) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: fake.was_asked("migrate") and (node.run / "plain/web1").exists() and offer.exists())
        assert offer.read_text() == "no\n" and not (node.run / "local/missed/web1").exists()
        begin_migration(node)
        peer_finishes(node, SECONDARY)
        assert process.wait(30) == 0
        assert fake.multifd() == [True, False, False] and fake.was_asked("quit")
    assert not (node.run / "plain/web1").exists()


@pytest.mark.usefixtures("large_guest")
def test_migration_whose_cancellation_hangs_is_cut_off_and_not_repeated(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        hangs = command == "query-migrate" and fake.was_asked("migrate_cancel") and not fake.was_asked("yank")
        return {"status": "cancelling"} if hangs else sender("active")(command, fake)
    begin_migration(node, "16010 zstd 11.00")
    peer_finishes(node, PRIMARY)
    with fake_qemu(node, answer) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: fake.was_asked("migrate"))
        process.terminate()
        assert process.wait(30) == 0
    assert (node.run / "migration/web1").read_text() == "failed: it was cancelled\n"


@pytest.mark.parametrize(("case", "method"), [
    ("slow link", "zstd"), ("fast link", "plain"), ("QEMU lacks zstd", "plain"), ("no offer", "ready"),
    ("older peer", "ready")])
@pytest.mark.usefixtures("large_guest")
def test_migration_is_compressed_only_if_that_is_offered_supported_and_faster(
        node: FakeNode, case: str, method: str) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        lacks = case == "QEMU lacks zstd" and command == "migrate-set-parameters"
        return ValueError("Invalid parameter 'zstd'") if lacks else listener(command, fake)
    if case == "fast link":
        node.facts({"peer/local/zstd": "1"})
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010",
                "peer/local/offer/web1": "no" if case == "no offer" else "16011"})
    if case == "older peer":
        node.facts({"peer/local/zstd": None, "peer/local/offer/web1": None})
    with (link_speed.serving(PEER_IP, 16011, LOCAL_IP), fake_qemu(node, answer) as fake,
          node.started("kc-migrate", "--direct", "web1")):
        until(lambda: report(node))
        assert report(node)[0] == method and fake.multifd() == [method == "zstd"]
        assert fake.arguments("migrate-incoming") == [{"uri": f"tcp:{LOCAL_IP}:16010"}]
    assert (node.run / "link").exists() == (method != "ready")


def listener(command: str, fake: FakeQemu) -> Any:
    if command == "query-migrate" and fake.was_asked("migrate-incoming"):
        return {"socket-address": []}
    return receiver(command, fake)


@pytest.mark.parametrize("listens", [False, True])
def test_choice_of_compression_survives_a_restart_of_the_migration_receiver(node: FakeNode, listens: bool) -> None:
    """Either kc-migrate restarts alone, or QEMU too. A new choice would be plain."""
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010", "method/web1": "zstd 11.00"})
    with fake_qemu(node, listener) as fake:
        fake.asked += ['{"execute": "migrate-incoming"}'] if listens else []
        with node.started("kc-migrate", "--direct", "web1"):
            until(lambda: report(node))
        assert report(node) == ["zstd", "11.00"] and fake.multifd() == ([] if listens else [True])

"""The stand-in's rules, each against what the real kernel did (docs/dev/drbd.md)."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count

import pytest

from tests.lab.standin.model import Resource
from tests.lab.standin.terms import JUST_CREATED, Conn, Disk, Effect, Fencing, Meta, Options, Refused, Role, Step

STONITH = Options(fencing=Fencing.STONITH, after_sb_0pri="discard-zero-changes")
GOOD = {"current": 0x100, "consistent": True, "up_to_date": True}
VERIFIES = Options(Fencing.STONITH, verify_alg="crc32c")


class World:
    """Two nodes and a link. Their messages arrive at once, or not at all."""

    def __init__(self, options: Options = STONITH, **meta: object) -> None:
        identifiers: Iterator[int] = count(0x1000, 2)
        self.options, self.fresh = options, lambda: next(identifiers)
        self.metas = [Meta(**{**GOOD, **meta}) for _ in range(2)]
        self.nodes = [self.attach(0), self.attach(1)]
        self.effects: list[list[Effect]] = [[], []]

    def attach(self, node: int) -> Resource:
        """A node boots."""
        resource = Resource(self.metas[node], self.options, self.fresh, first=node == 0)
        resource.attach()
        return resource

    def reboot(self, node: int) -> Resource:
        """A node loses power, the other sees it, and it comes back without a connection."""
        self.lose()
        self.nodes[node] = self.attach(node)
        return self.nodes[node]

    def connect(self) -> None:
        """Both look for each other, and meet."""
        for node in self.nodes:
            if node.conn is Conn.STANDALONE:
                node.connect()
        hellos = [node.hello() for node in self.nodes]
        self.effects = [self.nodes[0].meet(hellos[1]), self.nodes[1].meet(hellos[0])]
        linked = [node.linked for node in self.nodes]
        for node, peer in zip(self.nodes, reversed(linked), strict=True):
            if not peer:
                node.lost()
        self.begin_resync()

    def begin_resync(self) -> None:
        for source, target, effects in zip(self.nodes[::-1], self.nodes, self.effects, strict=True):
            if source.conn is Conn.BITMAP_SOURCE and target.conn is Conn.BITMAP_TARGET:
                effects += target.offered_resync(source.begin_resync()) + target.resync_answered(0)

    def half_connect(self, node: int) -> None:
        """Both send their greeting, but the answer comes too late for one of them."""
        self.nodes[node].meet(self.nodes[1 - node].hello())
        if self.nodes[node].conn is Conn.BITMAP_SOURCE:
            self.nodes[node].begin_resync()
        self.nodes[node].lost()

    def sync(self) -> list[list[Effect]]:
        """The resync ends."""
        source = next(node for node in self.nodes if node.conn is Conn.SOURCE)
        return [node.synced(source.hello()) for node in self.nodes]

    def lose(self) -> None:
        """The wire is cut, and both notice."""
        self.effects = [[effect for effect in node.lost() if effect is not Effect.CLOSE] for node in self.nodes]

    def promote(self, node: int, code: int = 1, force: bool = False) -> int:
        """drbdadm primary; its exit code."""
        mine, peer = self.nodes[node], self.nodes[1 - node]
        steps = mine.promote(force)
        answer: object = None
        try:
            while True:
                step = steps.send(answer)
                answer = {Step.FENCE: code, Step.ASK: peer.consents(), Step.WAIT: None}[step]
        except Refused as refused:
            return refused.code
        except StopIteration:
            peer.peer_is(mine.role, mine.disk)
            return 0

    def show(self) -> list[str]:
        """Both lines of /proc/drbd, without what is always the same."""
        return [node.proc_line(10)[7:].replace(" C ", " ").removesuffix("-----") for node in self.nodes]


@pytest.fixture
def world() -> World:
    """Two connected Secondaries."""
    world = World()
    world.connect()
    return world


def test_fake_drbd_connects_two_up_to_date_copies_as_secondaries(world: World) -> None:
    assert world.show() == ["Connected ro:Secondary/Secondary ds:UpToDate/UpToDate r"] * 2


def test_fake_drbd_refuses_a_second_primary(world: World) -> None:
    assert world.promote(0) == 0
    assert world.promote(0) == 0
    assert world.promote(1) == 11


def test_fake_drbd_accepts_two_primaries_if_allow_two_primaries_is_set() -> None:
    world = World(Options(two_primaries=True))
    world.connect()
    assert [world.promote(0), world.promote(1)] == [0, 0]


def test_fake_drbd_ignores_the_outdate_command_while_the_nodes_are_connected(world: World) -> None:
    world.nodes[1].outdate()
    assert world.nodes[1].disk is Disk.UPTODATE


def test_fake_drbd_refuses_to_promote_an_outdated_copy(world: World) -> None:
    world.lose()
    world.nodes[1].outdate()
    assert world.nodes[1].disk is Disk.OUTDATED
    assert world.promote(1, code=5) == 17


def test_fake_drbd_refuses_to_mark_a_primary_as_outdated(world: World) -> None:
    world.promote(0)
    world.lose()
    with pytest.raises(Refused) as refused:
        world.nodes[0].outdate()
    assert refused.value.code == 17


def test_fake_drbd_refuses_to_mark_an_inconsistent_copy_as_outdated() -> None:
    with pytest.raises(Refused) as refused:
        World(consistent=False).nodes[0].outdate()
    assert refused.value.code == 5


def test_fake_drbd_freezes_the_primarys_writes_when_its_peer_is_lost(world: World) -> None:
    world.promote(0)
    world.lose()
    assert world.effects == [[Effect.FENCE], []]
    assert world.show() == ["WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown s",
                            "WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown r"]


@pytest.mark.parametrize(("code", "peer"), [(3, "Inconsistent"), (4, "Outdated"), (5, "Outdated"), (7, "Outdated")])
def test_fake_drbd_unfreezes_the_primary_if_the_fence_handler_exits_with_3_4_5_or_7(
        world: World, code: int, peer: str) -> None:
    world.promote(0)
    world.lose()
    before = world.nodes[0].meta.current
    world.nodes[0].fence_answered(code, world.nodes[0].epoch)
    assert world.show()[0] == f"WFConnection ro:Primary/Unknown ds:UpToDate/{peer} r"
    assert world.nodes[0].meta.bitmap == before != world.nodes[0].meta.current


@pytest.mark.parametrize("code", [0, 1, 2, 6, 20])
def test_fake_drbd_leaves_the_primary_frozen_if_the_fence_handler_fails(world: World, code: int) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(code, world.nodes[0].epoch)
    assert world.nodes[0].frozen


def test_fake_drbd_ignores_a_fence_handler_that_answers_after_the_peer_has_reconnected(world: World) -> None:
    world.promote(0)
    world.lose()
    epoch = world.nodes[0].epoch
    world.connect()
    world.nodes[0].fence_answered(5, epoch)
    assert world.show()[0] == "Connected ro:Primary/Secondary ds:UpToDate/UpToDate r"
    assert world.nodes[0].meta.bitmap == 0, "requests are sent again: no new identifier"


def test_fake_drbd_calls_the_fence_handler_again_and_stays_frozen_at_the_disconnect_command(world: World) -> None:
    world.promote(0)
    world.lose()
    assert Effect.FENCE in world.nodes[0].disconnect()
    assert world.nodes[0].frozen
    world.nodes[0].connect()
    assert world.nodes[0].frozen


@pytest.mark.parametrize(("code", "status", "disk"), [
    (3, 0, Disk.UPTODATE), (4, 0, Disk.UPTODATE), (5, 0, Disk.UPTODATE), (7, 0, Disk.UPTODATE),
    (6, 17, Disk.OUTDATED), (1, 11, Disk.UPTODATE), (0, 11, Disk.UPTODATE)])
def test_fake_drbd_lets_the_fence_handler_decide_on_promoting_a_disconnected_up_to_date_copy(
        world: World, code: int, status: int, disk: Disk) -> None:
    world.lose()
    assert world.promote(1, code) == status
    assert world.nodes[1].disk is disk


@pytest.mark.parametrize(("code", "status", "disk"), [
    (3, 0, Disk.UPTODATE), (4, 0, Disk.UPTODATE), (7, 0, Disk.UPTODATE), (5, 17, Disk.CONSISTENT),
    (6, 17, Disk.OUTDATED), (1, 17, Disk.CONSISTENT)])
def test_fake_drbd_lets_the_fence_handler_decide_on_promoting_a_rebooted_node_without_its_peer(
        world: World, code: int, status: int, disk: Disk) -> None:
    assert world.reboot(1).disk is Disk.CONSISTENT
    assert world.promote(1, code) == status
    assert world.nodes[1].disk is disk


def test_fake_drbd_promotes_a_disconnected_copy_if_no_fencing_is_configured() -> None:
    world = World(Options())
    assert world.nodes[0].disk is Disk.UPTODATE
    assert world.promote(0) == 0


@pytest.mark.parametrize(("meta", "disk"), [({"consistent": False}, Disk.INCONSISTENT),
                                            ({"up_to_date": False}, Disk.OUTDATED)])
def test_fake_drbd_promotes_an_outdated_or_inconsistent_copy_only_by_force(meta: dict[str, bool], disk: Disk) -> None:
    world = World(STONITH, **meta)
    assert world.nodes[0].disk is disk
    assert world.promote(0, code=7) == 17
    assert world.promote(0, force=True) == 0


def test_fake_drbd_gives_up_a_promotion_after_four_calls_of_a_failing_fence_handler(world: World) -> None:
    world.lose()
    steps, calls = world.nodes[0].promote(), 0
    with pytest.raises(Refused):
        step = next(steps)
        while True:
            assert step is Step.FENCE
            calls += 1
            step = steps.send(1)
    assert calls == 4


def test_fake_drbd_refuses_the_first_promotion_after_the_primarys_crash_and_allows_the_second(world: World) -> None:
    """The tries are used up by the wait for the dead Primary; the next call finds the peer fenced."""
    world.promote(0)
    survivor = world.nodes[1]
    steps = survivor.promote()
    assert next(steps) is Step.WAIT
    survivor.lost()
    assert steps.send(None) is Step.FENCE
    with pytest.raises(Refused) as refused:
        steps.send(5)
    assert refused.value.code == 11
    assert survivor.peer_disk is Disk.OUTDATED
    assert world.promote(1) == 0


def test_fake_drbd_remembers_across_a_reboot_that_its_peer_is_outdated(world: World) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(7, world.nodes[0].epoch)
    again = world.reboot(0)
    assert (again.disk, again.peer_disk) == (Disk.UPTODATE, Disk.OUTDATED)
    assert world.promote(0, code=1) == 0


def test_fake_drbd_keeps_the_old_primary_frozen_after_a_failover_and_resyncs_it_after_a_reboot(world: World) -> None:
    """There is no split brain, and the promoted node still knows that it has outdated its peer."""
    world.promote(0)
    world.nodes[1].lost()
    assert world.promote(1, code=5) == 0
    world.nodes[0].lost()
    world.connect()
    assert not any(Effect.SPLIT_BRAIN in effects for effects in world.effects)
    assert Effect.FENCE not in world.effects[1]
    assert world.nodes[1].conn is Conn.STANDALONE
    assert (world.nodes[1].peer_disk, world.metas[1].peer_outdated) == (Disk.OUTDATED, True)
    assert world.nodes[0].frozen
    world.reboot(0)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.TARGET, Conn.SOURCE]
    world.sync()
    assert world.show() == ["Connected ro:Secondary/Primary ds:UpToDate/UpToDate r",
                            "Connected ro:Primary/Secondary ds:UpToDate/UpToDate r"]


def test_fake_drbd_resyncs_from_the_newer_copy_and_calls_the_handlers(world: World) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(4, world.nodes[0].epoch)
    world.nodes[0].write(7)
    world.connect()
    assert world.show() == ["SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent r",
                            "SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate r"]
    assert world.effects[1] == [Effect.BEFORE_TARGET]
    assert world.sync() == [[Effect.UNFENCE], [Effect.AFTER_TARGET]]
    assert world.metas[0].current == world.metas[1].current
    assert world.show()[0] == "Connected ro:Primary/Secondary ds:UpToDate/UpToDate r"


def test_fake_drbd_continues_an_interrupted_resync_in_the_same_direction(world: World) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(4, world.nodes[0].epoch)
    world.connect()
    world.lose()
    assert world.show() == ["WFConnection ro:Primary/Unknown ds:UpToDate/Inconsistent r",
                            "WFConnection ro:Secondary/Unknown ds:Inconsistent/DUnknown r"]
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.SOURCE, Conn.TARGET]


@pytest.mark.parametrize("half", [0, 1])
def test_fake_drbd_restarts_a_resync_whose_start_only_one_node_saw(world: World, half: int) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(4, world.nodes[0].epoch)
    for _ in range(3):
        for _ in range(3):
            world.half_connect(half)
        world.connect()
        assert [node.conn for node in world.nodes] == [Conn.SOURCE, Conn.TARGET]
        world.lose()


def test_fake_drbd_refuses_to_reconnect_a_sync_source_after_its_target_was_promoted(world: World) -> None:
    """The target was promoted elsewhere; a running Primary refuses to be its target."""
    world.promote(0)
    world.lose()
    world.nodes[0].fence_answered(4, world.nodes[0].epoch)
    world.connect()
    world.nodes[1].synced(world.nodes[0].hello())
    world.lose()
    assert world.promote(1, code=7) == 0
    world.nodes[1].demote()
    world.connect()
    assert world.nodes[0].conn is Conn.STANDALONE


def test_fake_drbd_resyncs_from_a_crashed_primary_if_its_peer_was_not_promoted(world: World) -> None:
    world.promote(0)
    world.reboot(0)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.SOURCE, Conn.TARGET]


def test_fake_drbd_reconnects_two_crashed_secondaries_without_a_resync(world: World) -> None:
    world.reboot(0)
    world.reboot(1)
    world.connect()
    assert world.show() == ["Connected ro:Secondary/Secondary ds:UpToDate/UpToDate r"] * 2


def test_fake_drbd_stays_disconnected_in_a_split_brain_until_one_copy_is_discarded(world: World) -> None:
    world.lose()
    for node in (0, 1):
        assert world.promote(node, code=5) == 0
        world.nodes[node].write(node)
        world.nodes[node].demote()
    world.connect()
    assert all(Effect.SPLIT_BRAIN in effects for effects in world.effects)
    assert [node.conn for node in world.nodes] == [Conn.STANDALONE] * 2
    world.nodes[0].connect(discard=True)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.TARGET, Conn.SOURCE]


def test_fake_drbd_resolves_a_split_brain_if_only_one_copy_was_written_to(world: World) -> None:
    world.lose()
    for node in (0, 1):
        assert world.promote(node, code=5) == 0
        world.nodes[node].demote()
    world.nodes[1].write(3)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.TARGET, Conn.SOURCE]


def test_fake_drbd_does_not_connect_copies_with_unrelated_data(world: World) -> None:
    world.lose()
    world.metas[0].current = 0x9999
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.STANDALONE] * 2


def test_fake_drbd_does_not_connect_nodes_with_different_allow_two_primaries_settings(world: World) -> None:
    world.lose()
    world.nodes[0].options = Options(Fencing.STONITH, two_primaries=True)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.STANDALONE] * 2


def test_fake_drbd_unfreezes_the_primary_and_starts_a_resync_when_its_rebooted_peer_returns(world: World) -> None:
    """The open requests cannot simply be sent again, so the nodes first disconnect."""
    world.promote(0)
    world.reboot(1)
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.WAITING] * 2
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.SOURCE, Conn.TARGET]
    assert not world.nodes[0].frozen


@pytest.mark.parametrize("leaver", [0, 1])
def test_fake_drbd_outdates_the_secondary_at_a_graceful_disconnect(world: World, leaver: int) -> None:
    world.promote(0)
    effects = [world.nodes[node].part_gracefully(leaving=node == leaver) for node in (0, 1)]
    assert effects == [[Effect.CLOSE]] * 2
    assert (world.nodes[0].disk, world.nodes[0].peer_disk) == (Disk.UPTODATE, Disk.OUTDATED)
    assert world.nodes[1].disk is Disk.OUTDATED
    assert not world.nodes[0].frozen


def test_fake_drbd_refuses_a_demotion_while_the_device_is_open(world: World) -> None:
    world.promote(0)
    world.nodes[0].opens = 1
    with pytest.raises(Refused) as refused:
        world.nodes[0].demote()
    assert refused.value.code == 11
    world.nodes[0].opens = 0
    world.lose()
    world.nodes[0].demote()
    assert world.show()[0] == "WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown s"


def test_fake_drbd_unfreezes_and_starts_a_new_data_generation_at_the_command_resume_io(world: World) -> None:
    world.promote(0)
    world.lose()
    world.nodes[0].resume_io()
    assert not world.nodes[0].frozen
    assert world.metas[0].bitmap


def test_fake_drbd_can_skip_the_initial_sync_only_on_new_disks() -> None:
    world = World(consistent=False, up_to_date=False, current=JUST_CREATED)
    world.connect()
    assert world.show() == ["Connected ro:Secondary/Secondary ds:Inconsistent/Inconsistent r"] * 2
    for node in world.nodes:
        node.skip_sync(0x500)
    assert world.show() == ["Connected ro:Secondary/Secondary ds:UpToDate/UpToDate r"] * 2
    with pytest.raises(Refused) as refused:
        world.nodes[0].skip_sync(0x600)
    assert refused.value.code == 10


def test_fake_drbd_keeps_a_primary_running_diskless_after_its_disk_fails(world: World) -> None:
    world.promote(0)
    assert world.nodes[0].disk_failed() == []
    world.nodes[1].peer_is(Role.PRIMARY, Disk.DISKLESS)
    assert world.show()[0] == "Connected ro:Primary/Secondary ds:Diskless/UpToDate r"
    assert not world.nodes[0].frozen


def test_fake_drbd_resyncs_a_reattached_disk_even_after_a_disconnection(world: World) -> None:
    world.promote(0)
    node, source = world.nodes[1], world.nodes[0]
    node.disk_failed()
    source.peer_is(Role.SECONDARY, Disk.DISKLESS)
    node.attach()
    source.meet_disk(node.hello())
    node.meet_disk(source.hello())
    world.begin_resync()
    assert [one.conn for one in world.nodes] == [Conn.SOURCE, Conn.TARGET] and node.meta.current
    world.lose()
    world.connect()
    assert [one.conn for one in world.nodes] == [Conn.SOURCE, Conn.TARGET]


def test_fake_drbd_refuses_to_verify_without_an_algorithm_or_a_connection(world: World) -> None:
    with pytest.raises(Refused) as refused:
        world.nodes[0].verify()
    assert refused.value.code == 11
    world.nodes[0].set_verify_alg("crc32c")
    world.lose()
    with pytest.raises(Refused) as refused:
        world.nodes[0].verify()
    assert refused.value.code == 11


def test_fake_drbd_changes_the_connection_state_but_no_role_or_disk_state_during_a_verify(world: World) -> None:
    world.promote(0)
    world.nodes[0].set_verify_alg("crc32c")
    world.nodes[0].verify()
    world.nodes[1].peer_verifies(begins=True)
    assert world.show() == ["VerifyS ro:Primary/Secondary ds:UpToDate/UpToDate r",
                            "VerifyT ro:Secondary/Primary ds:UpToDate/UpToDate r"]
    with pytest.raises(Refused) as refused:
        world.nodes[0].set_verify_alg("")
    assert refused.value.code == 10
    assert world.nodes[0].verify() is None, "its end may change meanwhile"
    world.lose()
    assert world.effects == [[Effect.FENCE], []]


def test_fake_drbd_does_not_connect_nodes_with_different_verify_algorithms(world: World) -> None:
    world.lose()
    world.nodes[0].options = VERIFIES
    world.connect()
    assert [node.conn for node in world.nodes] == [Conn.STANDALONE] * 2

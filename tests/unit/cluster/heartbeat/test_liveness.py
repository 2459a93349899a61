"""Whether the peer is alive, and whether its facts are current."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kisscluster.cluster.heartbeat.liveness import MAX_PEER_FACTS, Liveness
from kisscluster.cluster.heartbeat.peer_identity import NETWORKS
from tests.unit.cluster.heartbeat.nodes import LASTING, TIMES, TwoNodes
from tests.unit.facts import EVEN


@pytest.fixture
def pair() -> TwoNodes:
    out = TwoNodes.healthy()
    healthy = "storage production ping trace unbroken steady storage_ip production_ip"
    assert out.links("node1") == out.links("node2") == healthy
    return out


def test_new_heartbeat_daemon_counts_as_starting_for_one_deadtime() -> None:
    pair = TwoNodes()
    pair.step(2.5)
    assert "starting" in pair.links("node1")
    pair.step(1)
    assert "starting" not in pair.links("node1")


def test_link_that_works_in_one_direction_counts_as_down_on_both_nodes(pair: TwoNodes) -> None:
    pair.cut.add(("node1", "storage"))
    pair.step(4)
    assert "storage" not in pair.links("node1").split() and "storage" not in pair.links("node2").split()
    assert "production" in pair.links("node1")


def test_switch_counts_as_up_only_after_two_different_pings_are_answered_since_the_peer_fell_silent(
        pair: TwoNodes) -> None:
    pair.cut = {("node1", network) for network in NETWORKS}
    liveness = pair.nodes["node2"]
    while liveness.silent_since is None:
        pair.now += 0.1
        liveness.loop(pair.now, {})
        if liveness.silent_since is None:
            liveness.answered(pair.now, "switch", pair.now)
    liveness.contest.won = True  # so only the two pings are missing
    assert liveness.wants_ping() and not liveness.ping_up(pair.now)
    liveness.answered(pair.now, "switch", pair.now)
    assert not liveness.ping_up(pair.now)
    liveness.answered(pair.now, "switch", pair.now)                  # the same ping twice proves nothing new
    assert not liveness.ping_up(pair.now)
    liveness.answered(pair.now, "switch", pair.now + 0.01)
    assert liveness.ping_up(pair.now + 0.02)


def test_late_answers_to_pings_from_before_the_peer_fell_silent_do_not_count(pair: TwoNodes) -> None:
    """This node may have lost its own cables since it sent them."""
    liveness = pair.nodes["node2"]
    while liveness.silent_since is None:
        pair.now += 0.1
        liveness.loop(pair.now, {})
    for earlier in (0.02, 0.01):
        liveness.answered(pair.now, "switch", liveness.silent_since - earlier)
    assert not liveness.ping_up(pair.now)


def test_node_that_was_paused_regains_contact_only_by_fresh_heartbeats_not_queued_ones(pair: TwoNodes) -> None:
    pair.step(2.8, stalled="node1", tick=0.2)
    late = [payload for payload in pair.wire if payload.node == "node2"][-8:]
    liveness = pair.nodes["node1"]
    liveness.loop(pair.now, {})
    assert not liveness.unbroken and liveness.links(pair.now).starting
    for payload in late:
        liveness.receive(pair.now, payload.network, payload)
    assert not liveness.unbroken  # they were queued, and acknowledge heartbeats from before the stall
    pair.step(1)
    assert liveness.unbroken


@pytest.mark.parametrize(("reported", "wins"), [
    ({"local/version": "0.8", "local/interval": "0.5"}, True), ({"local/version": "0.6"}, False)])
def test_node_never_wins_against_a_peer_that_takes_over_without_a_contest(
        pair: TwoNodes, reported: dict[str, str], wins: bool) -> None:
    pair.lasting["node2"] = reported
    pair.step(2)
    assert pair.nodes["node2"].alive(pair.now)
    pair.step(6, stalled="node2", tick=0.2)
    assert pair.nodes["node1"].unbroken is wins


def test_node_that_cannot_send_loses_contact_before_the_peer_declares_it_dead(pair: TwoNodes) -> None:
    """It still receives everything, but those heartbeats acknowledge only its old ones."""
    pair.cut, pair.unanswered = {("node1", network) for network in NETWORKS}, {"node1"}
    mute, other = pair.nodes["node1"], pair.nodes["node2"]
    pair.step(2.8, tick=0.2)
    assert pair.wire[-1].node == "node2" and mute.reports[-1].seq >= pair.wire[-4].seq        # it receives everything
    assert not mute.unbroken
    assert other.alive(pair.now)                                # contact breaks first
    pair.step(4)
    assert not mute.unbroken and not mute.alive(pair.now) and not other.alive(pair.now)
    pair.unanswered = set()
    pair.step(4)
    assert not mute.unbroken                                   # the switch alone brings nothing back
    pair.cut = set()
    pair.step(1.5)
    assert mute.unbroken


def test_late_acknowledgement_of_a_heartbeat_does_not_restore_contact_with_the_peer(pair: TwoNodes) -> None:
    mute = pair.nodes["node1"]
    last = [payload for payload in pair.wire if payload.node == "node2"][-1]
    old = mute.sent[last.heard["a" * 32]]
    mute.contest.doubts = True
    mute.receive(old + 1.5, last.network, replace(last, seq=last.seq + 1))
    assert not mute.unbroken
    mute.receive(old + 1.4, last.network, replace(last, seq=last.seq + 2))
    assert mute.unbroken


def test_replayed_heartbeats_are_no_sign_of_life(pair: TwoNodes) -> None:
    recorded = [payload for payload in pair.wire if payload.node == "node1"]
    pair.step(4, stalled="node1")
    liveness = pair.nodes["node2"]
    assert not liveness.alive(pair.now)
    for payload in recorded:
        liveness.receive(pair.now, payload.network, payload)
    assert not liveness.alive(pair.now)
    assert liveness.dropped >= len(recorded)


def test_heartbeat_delayed_on_the_network_does_not_make_a_dead_peer_count_as_alive(pair: TwoNodes) -> None:
    """A valid heartbeat that was held back on the network is useless after the peer's death."""
    pair.cut = {("node1", network) for network in NETWORKS}
    pair.step(0.5)
    held = pair.wire[-8:]
    pair.step(4, stalled="node1")
    liveness = pair.nodes["node2"]
    for payload in held:
        liveness.receive(pair.now, payload.network, payload)
    assert not liveness.alive(pair.now)


def test_heartbeats_of_a_restarted_peer_are_accepted_and_its_older_ones_are_dropped(pair: TwoNodes) -> None:
    old = replace([p for p in pair.wire if p.node == "node1"][-1], seq=10**6)
    pair.nodes["node1"] = pair.start("node1", "node2", "c" * 32)
    pair.step(1.5)
    assert pair.nodes["node2"].peer_boot == "c" * 32
    before = pair.nodes["node2"].dropped
    assert not pair.nodes["node2"].receive(pair.now, old.network, old)
    assert pair.nodes["node2"].dropped == before + 1


def test_heartbeat_for_another_cluster_node_or_network_is_dropped(pair: TwoNodes) -> None:
    liveness = pair.nodes["node2"]
    good = replace([p for p in pair.wire if p.node == "node1"][-1], seq=10**6)
    for bad in (replace(good, cluster="x"), replace(good, node="node2"), replace(good, network="storage"
                if good.network != "storage" else "production")):
        assert not liveness.receive(pair.now, good.network, bad)
    assert liveness.dropped == 3


def test_peers_report_on_a_guest_is_ignored_until_the_peer_has_seen_the_last_local_change(pair: TwoNodes) -> None:
    pair.local = {"node1": {"drbd/web1": EVEN}, "node2": {"drbd/web1": EVEN, "local/fit": "yes"}}
    pair.step(1.5)
    liveness = pair.nodes["node1"]
    assert liveness.peer_facts() == LASTING | pair.local["node2"]
    stale = [p for p in pair.wire if p.node == "node2"][-1]
    pair.local["node1"]["drbd/web1"] = EVEN.replace("Connected", "WFConnection")
    liveness.loop(pair.now, pair.local["node1"])
    assert liveness.peer_facts() == LASTING | {"local/fit": "yes"}
    # sent before the change reached the peer
    liveness.receive(pair.now, stale.network, replace(stale, seq=stale.seq + 1))
    assert liveness.peer_facts() == LASTING | {"local/fit": "yes"}
    pair.step(1)
    assert liveness.peer_facts() == LASTING | pair.local["node2"]


def test_node_that_shuts_down_ignores_the_peers_earlier_reports_on_all_guests(pair: TwoNodes) -> None:
    """It disconnects its disks according to the peer's markers, and an old `ahead` may no longer hold."""
    pair.local = {name: {"drbd/web1": EVEN, "drbd/web2": EVEN} for name in pair.nodes}
    pair.local["node1"]["ahead/web1"] = ""
    pair.step(1.5)
    leaving = pair.nodes["node2"]
    assert "ahead/web1" in leaving.peer_facts()
    pair.local["node2"]["local/leaving"] = ""
    leaving.loop(pair.now, pair.local["node2"])
    assert leaving.peer_facts() == LASTING
    pair.step(1)
    assert leaving.peer_facts() == LASTING | pair.local["node1"]


def test_ethernet_frames_keep_the_links_up_without_ip(pair: TwoNodes) -> None:
    """So a firewall, a lost address or a wrong netmask does not part the nodes."""
    speak = pair.nodes["node1"].speak
    pair.nodes["node1"].speak = lambda now, facts: [
        payload for payload in speak(now, facts) if "frames" in payload.network]
    pair.step(4)
    for name in pair.nodes:
        links = pair.nodes[name].links(pair.now)
        assert links.storage and links.production and not links.storage_ip and not links.production_ip


def test_peer_that_sends_but_receives_nothing_is_not_dead_unless_it_reports_that_its_lan_is_gone(
        pair: TwoNodes) -> None:
    pair.cut = {("node2", network) for network in NETWORKS}
    pair.step(8)
    links = pair.nodes["node2"].links(pair.now)
    assert links.trace and not links.storage and not links.production
    pair.local["node1"] = {"local/lan": "gone"}                 # it reaches no switch either: isolated, and harmless
    pair.step(0.5)
    assert not pair.nodes["node2"].links(pair.now).trace


def test_each_part_of_a_split_heartbeat_replaces_only_the_entries_that_it_covers(pair: TwoNodes) -> None:
    """The order does not matter, so a lost or late slice does no harm."""
    liveness, last = pair.nodes["node1"], [payload for payload in pair.wire if payload.node == "node2"][-1]
    echo, seq = liveness.seq, last.seq

    def receive_slice(first: str, end: str, *facts: str, late: int = 0) -> None:
        nonlocal seq
        seq += 10
        sent = dict.fromkeys(facts, "")
        payload = replace(last, seq=seq - late, first=first, end=end, facts=sent, heard={"a" * 32: echo})
        liveness.paths[last.network].seen.clear()
        liveness.receive(pair.now, last.network, payload)
    receive_slice("", "~", "even/a", "even/m", "even/z")
    receive_slice("m", "~", "even/m")
    assert set(liveness.reported) == {"even/a", "even/m"}
    receive_slice("", "m", "even/b")
    assert set(liveness.reported) == {"even/b", "even/m"}
    receive_slice("", "m", "even/a", late=15)
    assert set(liveness.reported) == {"even/b", "even/m"}
    receive_slice("c", "c", "even/c")                                   # a greeting has an empty range
    assert set(liveness.reported) == {"even/b", "even/m"}
    liveness.notice({"claim/m": "home"})
    assert set(liveness.peer_facts()) == {"even/b"} and liveness.knows("b") and not liveness.knows("m")
    echo = liveness.seq + 1
    liveness.sent[echo] = pair.now
    receive_slice("k", "~", "even/m")
    assert set(liveness.peer_facts()) == {"even/b", "even/m"}


def test_contact_is_restored_only_after_all_parts_of_a_split_heartbeat_have_arrived(pair: TwoNodes) -> None:
    """The peer may have continued with a guest meanwhile, and the slice with that fact may be lost."""
    pair.local = {name: {"drbd/web1": EVEN} for name in pair.nodes}
    pair.cut = {(name, network) for name in pair.nodes for network in NETWORKS}
    pair.switch = False
    pair.step(6)
    cut_off = pair.nodes["node2"]
    cut_off.speak(pair.now, {})
    last = replace([p for p in pair.wire if p.node == "node1"][-4], seq=10**6, heard={cut_off.boot: cut_off.seq})
    cut_off.receive(pair.now, last.network, replace(last, end="a"))
    cut_off.speak(pair.now, {})
    last = replace(last, heard={cut_off.boot: cut_off.seq})
    cut_off.receive(pair.now, last.network, replace(last, end="a", seq=10**6 + 1))
    assert not cut_off.unbroken
    cut_off.receive(pair.now, last.network, replace(last, first="a", seq=10**6 + 2))
    assert cut_off.unbroken


@pytest.mark.parametrize(("seconds", "peers_lan", "switch", "heals", "takes_over"), [
    (600, "steady", True, False, False), (5, "new", True, False, False), (600, "steady", True, True, True),
    (3.5, "steady", True, False, True), (60, "gone", True, False, True), (60, "new", False, False, True),
], ids=["parted", "just parted", "joined again", "cable just pulled", "cable pulled", "own port is late"])
def test_node_that_gives_way_takes_over_unless_the_lan_had_parted_the_nodes(
        seconds: float, peers_lan: str, switch: bool, heals: bool, takes_over: bool) -> None:
    pair = TwoNodes.healthy()
    pair.nodes["node2"].gives_way = True
    pair.local["node1"], pair.unanswered = {"local/lan": peers_lan}, set() if switch else {"node2"}
    pair.cut = {(name, "production") for name in pair.nodes}
    pair.step(seconds)
    pair.unanswered, pair.cut = set(), set() if heals else pair.cut
    pair.step(1 if heals or not switch else 0)
    pair.step(6, stalled="node1", tick=0.2)
    links = pair.nodes["node2"].links(pair.now)
    assert (links.unbroken, links.gap) == ((True, "") if takes_over else (False, "parted"))


def with_a_winner() -> TwoNodes:
    """node2 is isolated, and node1 has won."""
    pair = TwoNodes.healthy()
    pair.part()
    pair.unanswered = {"node2"}
    pair.step(5, tick=0.2)
    assert pair.nodes["node1"].contest.won and not pair.nodes["node2"].unbroken
    return pair


def test_ping_address_gives_no_vote_until_the_contest_is_won() -> None:
    pair = TwoNodes.healthy()
    pair.part()
    pair.switch = False
    pair.step(1.6, tick=0.2)
    pair.switch = True
    pair.step(2.6, tick=0.2)
    assert pair.links("node1") == "unbroken steady"
    pair.step(1, tick=0.2)
    assert pair.links("node1") == "ping unbroken steady"


@pytest.mark.parametrize("lan", ["lost", "new"])
def test_loser_regains_contact_only_after_the_winner_has_given_up_its_win(lan: str) -> None:
    pair = with_a_winner()
    pair.local["node2"] |= {"local/lan": lan}
    pair.cut = set()
    for name in ("node2", "node1") * 3:
        pair.send(name)
        assert not (pair.nodes["node1"].contest.won and pair.nodes["node2"].unbroken)
    assert pair.nodes["node2"].unbroken


@pytest.mark.parametrize("always", [False, True])
def test_reply_to_arp_ends_a_win_unless_the_card_always_answers(always: bool) -> None:
    """If only ARP passes, both nodes reach the ping address."""
    pair = with_a_winner()
    winner = pair.nodes["node1"]
    winner.cards["production"].always = always
    winner.answered(pair.now, "production", pair.now)
    assert winner.contest.won is always


def test_no_node_keeps_a_win_while_drbd_is_connected() -> None:
    pair = with_a_winner()
    pair.local["node1"] |= {"drbd/web1": EVEN}
    pair.step(5, tick=0.2)
    assert not pair.nodes["node1"].contest.won


def test_split_heartbeat_whose_part_omits_the_lan_state_is_no_sign_of_life_from_an_isolated_peer(
        pair: TwoNodes) -> None:
    pair.cut = {("node2", network) for network in NETWORKS}
    pair.local["node1"] = {"local/lan": "gone"}
    pair.step(8)
    last = replace([p for p in pair.wire if p.node == "node1"][-1], seq=10**6, first="a", facts={})
    pair.nodes["node2"].receive(pair.now, last.network, last)
    assert not pair.nodes["node2"].trace(pair.now)


def test_heartbeat_stores_only_a_limited_number_of_values_from_the_peer(pair: TwoNodes) -> None:
    liveness, last = pair.nodes["node1"], [payload for payload in pair.wire if payload.node == "node2"][-1]
    for number in range(30):
        names = {f"claim/a{number:02d}x{index:04d}": "" for index in range(1990)}
        part = replace(last, first=f"a{number:02d}", end=f"a{number:02d}~", facts=names)
        liveness.receive(pair.now, last.network, replace(part, seq=10**6 + number, heard={liveness.boot: liveness.seq}))
    assert len(liveness.reported) == MAX_PEER_FACTS


@pytest.mark.parametrize(("sent", "unbroken"), [("30", True), ("3", False), ("", True), ("nonsense", True)])
def test_loss_of_contact_is_judged_by_the_shorter_deadtime_of_the_two_nodes(sent: str, unbroken: bool) -> None:
    """The setting was changed on one node only. Half of the longer deadtime would be too late."""
    pair = TwoNodes()
    pair.nodes["node1"] = Liveness(100.0, replace(TIMES, deadtime=12.0), "demo", ("node1", "node2"), "a" * 32)
    pair.local["node2"] = {"local/deadtime": sent} if sent else {}
    pair.step(15)
    assert pair.nodes["node1"].unbroken
    pair.cut, pair.switch = {(name, network) for name in pair.nodes for network in NETWORKS}, False
    pair.step(4)
    assert pair.nodes["node1"].unbroken is unbroken


def returns_during_fencing(pair: TwoNodes, **facts: str) -> Liveness:
    """node2 stalls until node1 has won, and wakes with these facts while the fence command of node1 runs."""
    pair.step(6, stalled="node2", tick=0.2)
    winner = pair.nodes["node1"]
    assert winner.contest.won
    winner.note_fencing(pair.now, pair.now + 60)
    pair.local["node2"] = {name.replace("_", "/"): value for name, value in facts.items()}
    pair.step(2)
    return winner


def test_peer_that_returns_during_its_fence_command_keeps_doubting_until_that_has_ended(pair: TwoNodes) -> None:
    winner = returns_during_fencing(pair)
    links = winner.links(pair.now)
    assert links.trace and not links.answered and winner.contest.won and not pair.nodes["node2"].unbroken
    winner.note_fencing(pair.now, 0.0)
    pair.step(2)
    assert winner.links(pair.now).answered and winner.alive(pair.now) and pair.nodes["node2"].unbroken


def test_peer_that_has_continued_alone_is_heard_during_its_fence_command(pair: TwoNodes) -> None:
    assert "ahead/web1" in returns_during_fencing(pair, ahead_web1="").reported

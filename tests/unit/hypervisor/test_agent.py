"""The client of a guest's agent, which may be absent, half-way through an answer, or hostile."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import agent
from kisscluster.hypervisor.json_lines import Refused
from tests.lab.pair import slowness
from tests.unit.hypervisor.fake_agent import card, reply, serving, with_sync
from tests.unit.hypervisor.fake_qemu import serving_qmp


@pytest.fixture(params=[True])
def folder(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[str]:
    """The socket folder of a guest whose agent port is open, or closed."""
    ports = [{"label": "qmp", "frontend-open": True}, {"label": "agent", "frontend-open": request.param}]
    with serving_qmp(tmp_path / "qmp", lambda command: ports if command == "query-chardev" else {}):
        yield str(tmp_path)


def test_shutdown_through_the_guest_agent_does_not_wait_for_an_answer(folder: str) -> None:
    with serving(Path(folder, "agent"), with_sync(lambda *_: b"")) as asked:
        assert agent.shut_down(folder)
        end = time.monotonic() + 60
        while "guest-shutdown" not in asked and time.monotonic() < end:
            time.sleep(0.01)
    assert asked == ["guest-sync-delimited", "guest-shutdown"]


@pytest.mark.parametrize("folder", [False], indirect=True)
def test_shutdown_clock_setting_and_freeze_are_unavailable_if_no_agent_runs_in_the_guest(folder: str) -> None:
    assert not agent.shut_down(folder) and not agent.set_clock(folder)
    assert agent.cannot_freeze(folder) == "no agent runs in it"


@pytest.mark.parametrize(("late", "is_set"), [(60.0, True), (0.2, False), (-3600.0, False)])
def test_guest_clock_is_set_if_it_is_behind_but_not_if_it_is_ahead(
        folder: str, monkeypatch: pytest.MonkeyPatch, late: float, is_set: bool) -> None:
    """A pause cannot have put the clock ahead."""
    now = 1_800_000_000
    monkeypatch.setattr("kisscluster.base.clock.wall", lambda: now)
    clock: dict[str, Callable[[], bytes]] = {
        "guest-get-time": lambda: reply(int((now - late) * 1e9)), "guest-set-time": lambda: reply({}),
    }
    with serving(Path(folder, "agent"), with_sync(lambda command, _: clock[command]())) as asked:
        assert agent.set_clock(folder) == pytest.approx(late if is_set else 0.0)
    assert ("guest-set-time" in asked) == is_set


@pytest.mark.parametrize("thaws", [True, False])
def test_thaw_hooks_run_after_the_guest_agent_refuses_a_file_system_freeze(folder: str, thaws: bool) -> None:
    error = json.dumps({"error": {"class": "GenericError", "desc": "no \x1b[1m such thing"}}).encode() + b"\n"

    def answer(command: str, _: dict[str, object]) -> bytes:
        if command == "guest-fsfreeze-status":
            return reply("thawed")
        return reply(1) if thaws and command == "guest-fsfreeze-thaw" else error

    with serving(Path(folder, "agent"), with_sync(answer)) as asked:
        with pytest.raises(Refused, match="thing") as caught:
            agent.freeze(folder)
        assert not agent.thaw(folder, agent.FREEZE_TIMEOUT).was_frozen
    assert "\x1b" not in str(caught.value)
    assert "guest-fsfreeze-thaw" in asked


def test_request_to_a_guest_agent_that_does_not_answer_fails_after_the_timeout(
        folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", 0.3)
    monkeypatch.setattr(agent, "Agent", partial(agent.Agent, timeout=0.3))
    with serving(Path(folder, "agent"), lambda *_: b""), pytest.raises(Failure, match="does not answer") as caught:
        agent.freeze(folder)
    assert caught.value.status == Exit.UNAVAILABLE


@pytest.mark.parametrize(("cards", "found"), [
    ([card("02:00:C0:FF:EE:04", "192.0.2.30", "fe80::1", "2001:db8::30"), card("02:42:00:00:00:01", "172.17.0.1"),
      card("00:00:00:00:00:00", "127.0.0.1")], ["192.0.2.30", "2001:db8::30"]),
    ([{"name": "down"}, 7, card("02:00:c0:ff:ee:04", "\x1b[2J")], []),
    ([card("02:00:c0:ff:ee:04", *["192.0.2.1"] * 100_000)], ["192.0.2.1"] * 16), ("none", []),
])
def test_only_valid_ip_addresses_of_the_guests_configured_network_cards_are_listed(
        folder: str, cards: object, found: list[str]) -> None:
    with serving(Path(folder, "agent"), with_sync(lambda *_: reply(cards))):
        assert agent.addresses(folder, ("02:00:c0:ff:ee:04",)) == [(ip, "02:00:c0:ff:ee:04") for ip in found]


def test_guest_is_thawed_even_if_its_agent_is_still_busy_with_a_slow_freeze(
        folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """While it freezes, the agent answers nothing for longer than the usual timeout."""
    answer = 0.2 * slowness()
    monkeypatch.setattr(agent, "TIMEOUT", answer)

    def slow(command: str, _: dict[str, object]) -> bytes:
        time.sleep(2 * answer)
        return reply("frozen" if command == "guest-fsfreeze-status" else 1)

    with serving(Path(folder, "agent"), with_sync(slow)) as asked:
        agent.freeze(folder)
        with suppress(Failure), agent.Agent(folder, 0.1) as busy:  # a client disconnects in the middle of a freeze
            busy.execute("guest-fsfreeze-freeze", 0.1)
        assert agent.thaw(folder, agent.FREEZE_TIMEOUT).was_frozen
    assert asked[-1] == "guest-fsfreeze-thaw"


def test_file_system_freeze_that_takes_too_long_fails_with_a_timeout(
        folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", 0.3)
    with serving(Path(folder, "agent"), with_sync(lambda *_: b"")), \
            pytest.raises(Failure, match=r"within 0\.3 s") as caught:
        agent.freeze(folder)
    assert caught.value.status == Exit.TIMEOUT

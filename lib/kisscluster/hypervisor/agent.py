"""Client for the QEMU guest agent (qga schema). It may be absent, dead or malicious, so every call has a timeout."""

import json
import os
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import as_value
from kisscluster.hypervisor.json_lines import Lines, Refused
from kisscluster.hypervisor.qmp import Qmp

TIMEOUT = 3.0  # seconds
FREEZE_TIMEOUT = 90.0  # seconds; Windows gives its databases a minute to prepare
MAX_ADDRESSES = 16  # reported per guest
MAX_CLOCK_LAG = 1.0  # seconds that the guest's clock may lag before it is set


class ClocksDiffer(Exception):
    """The guest's clock was left as it is."""


class Thawed(NamedTuple):
    was_frozen: bool
    complaint: str = ""  # the agent's error, although the guest is thawed


class Address(NamedTuple):
    ip: str
    mac: str  # of its network card


def listens(where: str) -> bool:
    """Has the guest opened its end of the agent port? `where` is the guest's socket folder."""
    with Qmp(f"{where}/qmp", TIMEOUT) as qmp:
        return any(port.get("label") == "agent" and port.get("frontend-open") for port in qmp.items("query-chardev"))


class Agent(Lines):
    """A connection to a guest's agent. Raises Failure UNAVAILABLE if the agent does not answer in time."""

    server = "the guest's agent"

    def __init__(self, where: str, timeout: float = TIMEOUT) -> None:
        super().__init__(f"{where}/agent", timeout)
        number = int.from_bytes(os.urandom(4), "big")
        try:
            # 0xFF discards an earlier client's partial request. Replies to that client may still arrive.
            self.socket.sendall(b"\xff")
            self.ask("guest-sync-delimited", id=number)
            while self.object().get("return") != number:
                pass
        except OSError as error:
            self.socket.close()
            raise self.no_answer(error) from None

    def ask(self, command: str, **arguments: object) -> None:
        self.send(json.dumps({"execute": command, "arguments": arguments}))

    def execute(self, command: str, timeout: float = TIMEOUT, **arguments: object) -> object:
        """Return the command's result. Raises Refused with the agent's error."""
        self.end = clock.monotonic() + timeout
        try:
            self.ask(command, **arguments)
            reply = self.object()
        except OSError as error:
            raise self.no_answer(error) from None
        if "error" in reply:
            raise Refused(Exit.NO, f"its agent: {command}: {as_value(str(reply['error'].get('desc')))}")
        return reply.get("return")

    def is_frozen(self, timeout: float = TIMEOUT) -> bool:
        return self.execute("guest-fsfreeze-status", timeout) == "frozen"


def shut_down(where: str) -> bool:
    """Request a shutdown, or return False without an agent. The agent replies only to refuse, so do not wait."""
    if not listens(where):
        return False
    with Agent(where) as agent:
        agent.ask("guest-shutdown", mode="powerdown")
    return True


def addresses(where: str, macs: tuple[str, ...]) -> list[Address]:
    """Return the IP addresses of the guest's configured NICs, not of internal interfaces such as docker0."""
    import ipaddress

    if not listens(where):
        return []
    with Agent(where) as agent:
        reply = agent.execute("guest-network-get-interfaces")
    out = []
    for card in reply if isinstance(reply, list) else []:
        with suppress(ValueError, TypeError, KeyError, AttributeError):  # the guest can send anything
            if (mac := card["hardware-address"].lower()) in macs:
                found = [ipaddress.ip_address(one["ip-address"]) for one in card["ip-addresses"]]
                out += [Address(str(one), mac) for one in found if not one.is_link_local]
    return out[:MAX_ADDRESSES]


def set_clock(where: str, longest_pause: float = float("inf")) -> float:
    """Correct the guest's clock after a pause. Return the correction in seconds.

    Raises ClocksDiffer if the pause cannot explain the difference: this node's clock may be the wrong one.
    """
    if not listens(where):
        return 0.0
    with Agent(where) as agent:
        reply = agent.execute("guest-get-time")
        late = clock.wall() - reply / 1e9 if isinstance(reply, int) and 0 < reply < 1 << 63 else 0.0
        if abs(late) > longest_pause:
            raise ClocksDiffer(f"its clock is {abs(late):.0f} s {'behind' if late > 0 else 'ahead of'} the node's")
        if late < MAX_CLOCK_LAG:
            return 0.0
        agent.execute("guest-set-time", time=int(clock.wall() * 1e9))
        return late


def cannot_freeze(where: str) -> str:
    """Return why the guest cannot be frozen, or "". Raises Failure if the agent does not answer."""
    if not listens(where):
        return "no agent runs in it"
    with Agent(where) as agent:
        return "it is frozen already, and not by this command" if agent.is_frozen() else ""


def freeze(where: str) -> None:
    """Run the guest's hooks and freeze its file systems.

    Raises Refused, or Failure TIMEOUT if the agent is still busy and may freeze them at any later time. In each case
    the hooks may have run, so thaw() must follow.
    """
    with Agent(where) as agent:
        try:
            if agent.execute("guest-fsfreeze-freeze", FREEZE_TIMEOUT) == 0:
                raise Refused(Exit.NO, "its agent found no file system that it can freeze")
        except Failure as failure:
            if failure.status == Exit.UNAVAILABLE and clock.monotonic() >= agent.end:
                raise Failure(Exit.TIMEOUT, f"its agent did not freeze it within {FREEZE_TIMEOUT:g} s") from None
            raise


def thaw(where: str, timeout: float) -> Thawed:
    """Raises Refused if the guest stays frozen, and Failure if the agent does not answer.

    An agent answers in order: its status is never older than a freeze that was requested before. One that has frozen
    nothing, as with ZFS, reports itself as thawed, but its hooks still hold their locks.
    """
    with Agent(where, timeout) as agent:
        if not agent.is_frozen(timeout):
            _run_thaw_hooks(agent, timeout)
            return Thawed(False)
        try:
            agent.execute("guest-fsfreeze-thaw", timeout)
        except Refused as refused:  # by Windows after ten seconds, or by a hook
            if agent.is_frozen(timeout):
                raise
            return Thawed(True, str(refused))
        return Thawed(True)


def _run_thaw_hooks(agent: Agent, timeout: float) -> None:
    """A hook that fails or is slow is no reason to run it again."""
    try:
        agent.execute("guest-fsfreeze-thaw", timeout)
    except Signalled:
        raise
    except Failure:
        return

"""Client for the QEMU Machine Protocol (QEMU's qmp-spec)."""

import json
import os
from typing import Any

from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import as_value
from kisscluster.hypervisor.json_lines import Lines, Refused


def request(command: str, arguments: dict[str, object], tag: str = "") -> str:
    """QEMU repeats `tag` in its reply."""
    fields = {"execute": command, "arguments": arguments, "id": tag}
    return json.dumps({name: value for name, value in fields.items() if value})


class Qmp(Lines):
    """A QMP connection. `timeout` covers the whole session.

    Raises Failure UNAVAILABLE if QEMU does not reply or the reply is invalid: a guest may have compromised it.
    """

    server = "QEMU"

    def __init__(self, path: str, timeout: float) -> None:
        super().__init__(path, timeout)
        self.events: list[str] = []
        try:
            self.execute("qmp_capabilities")
        except Failure:
            self.__exit__()
            raise

    def execute(self, command: str, fds: tuple[int, ...] = (), /, **arguments: object) -> dict[str, Any]:
        """Run a command that returns an object, as most do."""
        answer = self.request(command, arguments, fds)
        if not isinstance(answer, dict):
            raise self.no_answer(ConnectionError(0, f"{str(answer)[:60]!r} is not a valid reply to {command}"))
        return answer

    def items(self, command: str, **arguments: object) -> list[dict[str, Any]]:
        """Run a command that returns a list of objects. Anything else in the reply is dropped."""
        reply = self.request(command, arguments)
        return [item for item in reply if isinstance(item, dict)] if isinstance(reply, list) else []

    def request(self, command: str, arguments: dict[str, object], fds: tuple[int, ...] = ()) -> Any:
        """Run a command, passing `fds` to QEMU, and return its result. Raises Refused with QEMU's error."""
        tag = os.urandom(8).hex()
        try:
            self.send(request(command, arguments, tag), fds)
            while True:
                reply = self.object()
                if "event" in reply:
                    self.events.append(str(reply["event"]))
                elif reply.get("id") != tag:
                    continue  # the greeting, or the reply for an earlier client that did not wait for it
                elif "error" in reply:
                    raise Refused(Exit.NO, f"{command}: {as_value(str(reply['error'].get('desc', 'refused')))}")
                elif "return" in reply:
                    return reply["return"]
                else:
                    raise ConnectionError(0, f"{str(reply)[:60]!r} is not a valid reply to {command}")
        except OSError as error:
            raise self.no_answer(error) from None

    def wait(self, event: str, times: int, seconds: float) -> bool:
        """Wait up to `seconds` until `event` has occurred `times` times. After False the connection is unusable."""
        end = clock.monotonic() + seconds
        try:
            while self.events.count(event) < times:
                self.events.append(str(self.object(end).get("event", "")))
        except OSError:
            return False
        return True

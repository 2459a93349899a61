"""A process that looks like a guest's QEMU, and answers QMP commands as a test defines."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from tests.cli.node import FakeNode
from tests.unit.hypervisor.fake_qemu import Request, serving_replies


class FakeQemu:
    """Answers QMP for web1, and runs a process with the name of its QEMU."""

    def __init__(self, node: FakeNode, answers: Callable[[str, FakeQemu], Any]) -> None:
        self.node, self.answers, self.asked = node, answers, list[str]()
        self.quits = True
        folder = node.run / "vm/web1"
        folder.mkdir(parents=True)
        program = node.base / "kc-web1"
        program.symlink_to("/bin/sleep")
        self.process = subprocess.Popen([str(program), "60"])
        (folder / "pid").write_text(f"{self.process.pid}\n")
        self.monitor = ExitStack()
        self.monitor.enter_context(serving_replies(folder / "qmp", self._reply))

    def _reply(self, request: Request) -> dict[str, object]:
        command = request["execute"]
        self.asked.append(json.dumps(request))
        if command == "quit" and self.quits:
            self.process.kill()
            self.process.wait()
        answer = {} if command == "qmp_capabilities" else self.answers(command, self)
        return {"error": {"desc": str(answer)}} if isinstance(answer, Exception) else {"return": answer}

    def was_asked(self, command: str, times: int = 1) -> bool:
        return [json.loads(line)["execute"] for line in self.asked].count(command) >= times

    def arguments(self, command: str) -> list[Any]:
        return [one.get("arguments") for one in map(json.loads, self.asked) if one["execute"] == command]

    def multifd(self) -> list[bool]:
        """Each value to which the capability `multifd` was set."""
        capabilities = [one for given in self.arguments("migrate-set-capabilities") for one in given["capabilities"]]
        return [one["state"] for one in capabilities if one["capability"] == "multifd"]

    def close(self) -> None:
        self.monitor.close()
        self.process.kill()
        self.process.wait()


@contextmanager
def fake_qemu(node: FakeNode, answers: Callable[[str, FakeQemu], Any]) -> Iterator[FakeQemu]:
    found = FakeQemu(node, answers)
    try:
        yield found
    finally:
        found.close()

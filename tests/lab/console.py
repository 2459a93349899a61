"""Read the lines that a Debian guest prints on its serial console."""

from __future__ import annotations

import re
import socket
import threading
from contextlib import suppress
from typing import NamedTuple

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

BOOT = 240.0  # seconds under tcg, on a slow machine; it takes 30 to 60


class Line(NamedTuple):
    node: str
    text: str


class Serial:
    """Collects a guest's console lines from both nodes."""

    def __init__(self, pair: ContainerPair, name: str = "shop") -> None:
        self.pair, self.lines, self.name = pair, [Line("", "")], name
        self.closing = threading.Event()
        self.threads = [threading.Thread(target=self._listen, args=[node], daemon=True) for node in NODES]
        for thread in self.threads:
            thread.start()

    def _listen(self, node: str) -> None:
        while not self.closing.wait(0.05):
            with suppress(OSError), socket.socket(socket.AF_UNIX) as port:
                port.connect(str(self.pair.nodes[node].inside(f"/run/kisscluster/vm/{self.name}/serial")))
                port.settimeout(0.2)
                self._read(node, port)

    def _read(self, node: str, port: socket.socket) -> None:
        rest = ""
        while not self.closing.is_set():
            try:
                data = port.recv(4096)
            except TimeoutError:
                continue
            if not data:
                return
            *whole, rest = (rest + data.decode(errors="replace")).split("\n")
            self.lines += [Line(node, text.strip()) for text in whole]

    def wait(self, pattern: str, node: str, since: int = 0) -> re.Match[str]:
        """Wait for the first line from that node that matches, beginning at line `since`."""
        def found() -> re.Match[str] | None:
            texts = (line.text for line in self.lines[since:] if line.node == node)
            return next(filter(None, (re.search(pattern, text) for text in texts)), None)

        self.pair.wait(found, BOOT, f"{self.name} on {node} prints {pattern}; last: {self.lines[-5:]}")
        match = found()
        assert match
        return match

    @property
    def committed(self) -> int:
        """The last row that the guest has reported as committed."""
        return max(int(line.text[4:]) for line in self.lines if re.fullmatch(r"has \d+", line.text))

    def close(self) -> None:
        self.closing.set()
        for thread in self.threads:
            thread.join(5)

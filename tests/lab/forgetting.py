"""A virtual node's disks that lose unflushed writes at a power loss. nbdkit serves them, with forgetting_plugin.py."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.lab import isolate
from tests.lab.pair import wait
from tests.lab.progress import LabError

PLUGIN = Path(__file__).with_name("forgetting_plugin.py")
PATIENCE = 60.0  # seconds


class ForgettingDisks:
    """The raw files of one folder, from one power-on to the next power loss."""

    def __init__(self, disks: Sequence[Path], seed: str) -> None:
        folder = disks[0].parent
        self.disks, self.socket, self.log = disks, folder / "nbd", folder / "nbdkit.log"
        ready = folder / "nbdkit.pid"
        for path in (self.socket, ready):
            path.unlink(missing_ok=True)
        command = ["nbdkit", "--foreground", f"--unix={self.socket}", f"--pidfile={ready}", "python", str(PLUGIN),
                   f"folder={folder}", f"seed={seed}"]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env={"PATH": "/usr/bin:/usr/sbin"}, preexec_fn=isolate.die_with_parent)
        wait(lambda: self._alive() and ready.exists(), PATIENCE, "nbdkit listens")

    def _alive(self) -> bool:
        if self.process.poll() is not None:
            raise LabError(f"nbdkit ended: {self.log.read_text()[-1000:]}")
        return True

    def address(self, disk: Path) -> str:
        """For QEMU, in place of the file's name."""
        return f"nbd+unix:///{disk.name}?socket={self.socket}"

    def delay_flushes(self, name: str, seconds: float) -> None:
        """Until the power loss."""
        draft = self.socket.with_name("delay")
        draft.write_text(str(seconds))
        draft.rename(draft.with_name(f"{name}.raw.delay"))

    def _forgotten(self) -> dict[str, int]:
        return {name: int(count) for name, count in re.findall(r"(\w+)\.raw forgot (\d+)", self.log.read_text())}

    def lose_power(self) -> dict[str, int]:
        """Call this after the end of QEMU. It returns the number of blocks that each disk has lost."""
        for delay in self.socket.parent.glob("*.delay"):
            delay.unlink()
        try:
            wait(lambda: self._alive() and len(self._forgotten()) == len(self.disks), PATIENCE, "each disk forgets")
        finally:
            self.close()
        return self._forgotten()

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

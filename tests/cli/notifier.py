"""A fake node with hooks that record what kc-notify sends."""

import os
import re
import subprocess
import time
from pathlib import Path

from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy

HOOK = """\
#!/bin/sh
{{ echo "$KC_EVENT|$KC_LEVEL|$KC_ABOUT|$(echo "$KC_COMMAND" | paste -sd '#')"; echo "$2"; cat; echo ----; }} >> {out}
{rest}
"""


class Notifier:
    """A healthy node with hooks that record their notifications."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.folder = node, node.etc / "notify.d"
        self.folder.mkdir()
        make_healthy(node)
        self.program("pager")

    def program(self, name: str, rest: str = "") -> Path:
        file = self.folder / name
        file.write_text(HOOK.format(out=self.node.base / f"{name}.out", rest=rest))
        file.chmod(0o755)
        return file

    def received(self, name: str = "pager") -> list[str]:
        """The notifications since this was last asked."""
        file = self.node.base / f"{name}.out"
        text = file.read_text() if file.exists() else ""
        file.unlink(missing_ok=True)
        return text.split("----\n")[:-1]

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.node.call("kc-notify", *arguments)

    def pass_time(self, seconds: float = 130) -> None:
        """Make every pending change so many seconds old."""
        for mark in (self.node.run / "news").glob("*"):
            then = time.time() - seconds
            os.utime(mark, (then, then))

    def edit_record(self, key: str, value: int) -> None:
        """Change a time in the record of web1's alarm."""
        for root in (self.node.run, self.node.lib):
            file = root / "told/down.web1"
            file.write_text(re.sub(rf"\b{key}=\d+", f"{key}={value}", file.read_text()))

    def after_a_while(self, *arguments: str) -> list[str]:
        """Run kc-notify twice with time between, and return what the pager received."""
        self.run()
        self.pass_time()
        self.run(*arguments)
        return self.received()

    def stop(self, *vms: str) -> None:
        """Make the guests fail."""
        for vm in vms:
            self.node.drbd(vm, BOTH_SECONDARY)
            self.node.facts({f"local/running/{vm}": None, f"peer/local/running/{vm}": None, f"peer/drbd/{vm}": None})
            self.node.facts({f"local/failed/{vm}": ""})

    def start(self) -> None:
        self.node.facts({f"local/failed/{vm}": None for vm in ("web1", "web2")})
        make_healthy(self.node)

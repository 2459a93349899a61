"""A healthy node1 made of files, for code that runs in the test's process. Programs are recorded, not run."""

import os
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.cli import Call, Command
from kisscluster.base.clock import boottime
from kisscluster.base.config import Vm, load, load_vm
from kisscluster.base.run import Completed
from kisscluster.base.state import Files
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.observe.state_files import LocalNode
from tests.unit.base.config_files import GOOD


class FilesNode:
    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root, self.programs = root, list[str]()
        places = {"KC_ROOT": "", "KC_STATE_DIR": "lib", "KC_PROC_DRBD": "proc/drbd", "KC_BY_RES": "by-res"}
        for name, place in places.items():
            monkeypatch.setenv(name, str(root / place))
        monkeypatch.setenv("KC_NODE", "node1")
        now = boottime()
        monkeypatch.setattr("kisscluster.base.clock.boottime", lambda: now)  # the heartbeat never gets stale
        file = str(self.put("etc/kisscluster.conf", GOOD))
        parser = Command("kc-test", "", lambda _: 0).parser()
        self.call = Call("kc-test", parser.parse_args(["--config", file, "--run-dir", str(root / "run")]))
        monkeypatch.setattr(self.call.runner, "do", self._record)
        self.run: Files[Any, Any] = self.call.run  # tests spell out the paths, which checks the catalogue
        self.local = LocalNode(self.run, self.call.state, load(file))
        self.facts({"alive": f"{now:.3f}", "links": str(Links()), "peer/local/lan": "steady", "peer/boot": "ab" * 16})

    def _record(self, *argv: str, **_: object) -> Completed:
        self.programs.append(" ".join(argv))
        return Completed(0, "", "")

    def put(self, name: str, text: str) -> Path:
        """Write a file, as if the test's folder were /."""
        file = self.root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def facts(self, facts: dict[str, str]) -> None:
        for name, value in facts.items():
            self.run.write(name, value)

    def make_old(self, name: str, seconds: float) -> None:
        then = os.stat(self.run.path(name)).st_mtime - seconds
        os.utime(self.run.path(name), (then, then))

    def guest(self, name: str, memory: int = 64, keys: str = "") -> Vm:
        self.put(f"etc/vm/{name}.conf", f"node = node1\nmemory = {memory}\ncpus = 1\nbridge = br0\n{keys}")
        return load_vm(self.local.config, name)

    def drbd(self, line: str, counters: str = "dw:0 dr:0 al:0 bm:0 lo:0") -> None:
        """Set the state of web1's disk, in the kernel and in the heartbeat's file."""
        connection, roles, disks, flag = line.split()
        self.put("proc/drbd", f"10: cs:{connection} ro:{roles} ds:{disks} C {flag}-----\n    ns:0 nr:0 {counters}\n")
        link = self.root / "by-res/web1/0"
        if not link.is_symlink():
            link.parent.mkdir(parents=True)
            link.symlink_to("../../../drbd10")
        self.facts({"drbd/web1": line})

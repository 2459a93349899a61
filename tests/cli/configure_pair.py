"""A pair for kc-configure: real git on both nodes, an ssh that is a local shell, and a stub for Ansible."""

import json
import subprocess
from pathlib import Path

from tests.cli.node import DEAD, HEALTHY, STUB, FakeNode

PEER_SSH = """\
#!/bin/bash
for word; do case $word in root@*) address=${{word#root@}} ;; esac; done
if test -e "{base}/down.$address"; then echo "ssh: $address: no route" >&2; exit 255; fi
if test -e "{base}/strange.$address"; then echo "Host key verification failed." >&2; exit 255; fi
echo Welcome; printf 'to node2: '  # as its .bashrc has it
exec sh -c "$(printf %s "${{@: -1}}" | sed 's#{base}/#{base}/peer/#g')"
"""
WRITE_NUMBERS = 'echo "web1: {{}}" > {etc}/definitions/numbers.yml'


class ConfigurePair(FakeNode):
    """node1 with a definition that nobody has committed yet, and node2's files below peer/."""

    def __init__(self, base: Path) -> None:
        super().__init__(base)
        for program, text in (("ssh", PEER_SSH), ("ansible-playbook", STUB), ("sync", "#!/bin/sh\n")):
            stub = base / "bin" / program
            stub.write_text(text.format(base=base, log=self.log, answers=base / "answers"))
            stub.chmod(0o755)
        (base / "bin/setpriv").unlink()  # use the real one
        self.work, self.bare = self.etc / "definitions", self.lib / "definitions.git"
        for folder in ("etc", "lib", "run"):
            (base / "peer" / folder).mkdir(parents=True)
        self.peer_work = base / "peer/etc/definitions"
        self.peer_bare = base / "peer/lib/definitions.git"
        self.define("web1", "memory: 64\n")
        self.set_playbook(WRITE_NUMBERS.format(etc=self.etc))

    def define(self, vm: str, text: str) -> None:
        (self.work / "vm").mkdir(parents=True, exist_ok=True)
        (self.work / f"vm/{vm}.yml").write_text(text)

    def set_playbook(self, script: str) -> None:
        self.answer("ansible-playbook", "-i", script)

    def down(self, *addresses: str) -> None:
        for file in self.base.glob("down.*"):
            file.unlink()
        for address in addresses:
            (self.base / f"down.{address}").touch()
        self.links(DEAD if len(addresses) == 2 else HEALTHY)

    def git(self, folder: Path, *arguments: str) -> str:
        author = ["-c", "user.name=t", "-c", "user.email=t@t"]
        done = subprocess.run(["git", "-C", str(folder), *author, *arguments], capture_output=True, text=True,
                              check=True, env={"PATH": "/usr/bin:/bin"})
        return done.stdout.strip()

    def heads(self) -> set[str]:
        """The commit of both repositories and of both working copies."""
        folders = [self.bare, self.peer_bare, self.work, self.peer_work]
        return {self.git(folder, "rev-parse", "HEAD") for folder in folders}

    def commit_on_peer(self, vm: str, text: str = "memory: 128\n") -> None:
        (self.peer_work / f"vm/{vm}.yml").write_text(text)
        self.git(self.peer_work, "add", "-A")
        self.git(self.peer_work, "commit", "-qm", "there")
        self.git(self.peer_work, "push", "-q", str(self.peer_bare), "HEAD:main")

    def playbook_runs(self) -> list[str]:
        return [line for line in self.called() if line.startswith("ansible-playbook")]


def set_outcome(pair: ConfigurePair, status: int, **outcome: object) -> None:
    """Make the playbook write this report, and exit with this status."""
    report = json.dumps({"done": True, "refused": [], "renamed": {}, "told": [], "notes": [], **outcome})
    (pair.base / "outcome").write_text(report)
    numbers = WRITE_NUMBERS.format(etc=pair.etc)
    pair.set_playbook(f"{numbers}; cp {pair.base}/outcome {pair.run}/refused; echo PLAY RECAP; exit {status}")

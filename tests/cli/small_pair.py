"""A pair whose guests have one small disk and no QEMU. Their backups and restores are real."""

import subprocess
from pathlib import Path

from tests.cli.node import BIN, FakeNode, put
from tests.cli.qemu_guest import MIB

# The peer has no guest of its own, and mounts the same store
SSH = """\
#!/bin/sh
for line; do :; done
case $line in *"test ! -e"*/vm/*) ;; *flock* | *kc-*) exit 255 ;; *) exec sh -c "$line" ;; esac
"""
CONFIGURE = """\
#!/bin/sh -e
case $* in *--check*) exit ;; esac
for vm; do :; done
cd {etc}
sed -nE 's/^(node|memory|cpus|bridge|order|identity|backups|backup_keep): /\\1 = /p' definitions/vm/$vm.yml \
| tr -d '[]' > vm/$vm.conf
"""


class SmallPair:
    """It has no guest yet, but disks for web1 to web4."""

    def __init__(self, base: Path, store: Path) -> None:
        node = self.node = FakeNode(base)
        for file in [*node.etc.glob("vm/*"), base / "bin/setpriv"]:
            file.unlink()
        put(node.etc / "secret", f"heartbeat of {base}")
        store.mkdir(exist_ok=True)
        self.configure(f"backup = {store}")
        self.disks = {f"web{number}": node.volumes(f"web{number}", {0: MIB}, 20 + number)[0] for number in range(1, 5)}
        node.answer("drbdadm", "sh-ll-dev", f"echo {base}/by-res/$2")
        node.echo_flags()
        self.program("ssh", SSH)
        self.program("kc-configure", CONFIGURE.format(etc=node.etc))
        (base / "bin/kc-backup").symlink_to(BIN / "kc-backup")
        for name in ("kc-prove", "kc-compare"):
            self.program(name, "#!/bin/sh")

    def program(self, name: str, script: str) -> None:
        put(self.node.base / "bin" / name, script)
        (self.node.base / "bin" / name).chmod(0o755)

    def configure(self, line: str) -> None:
        conf = self.node.etc / "kisscluster.conf"
        others = [one for one in conf.read_text().splitlines() if one.split()[0] != line.split()[0]]
        put(conf, "\n".join([line, *others]))

    def create(self, vm: str, more: str = "") -> None:
        """Add a stopped guest whose disk is full of its name."""
        put(self.node.etc / f"vm/{vm}.conf", f"node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n{more}")
        self.node.facts({f"local/stopped/{vm}": "yes 1"})
        self.write(vm, vm)

    def write(self, vm: str, word: str) -> None:
        self.disks[vm].write_text(word * (MIB // len(word)))

    def data(self) -> dict[str, str]:
        """The word that fills each guest's disk."""
        texts = {file.stem: self.disks[file.stem].read_text() for file in self.node.etc.glob("vm/*.conf")}
        return {vm: text[:4] if text == text[:4] * (MIB // 4) else "mixed" for vm, text in texts.items()}

    def must(self, *command: str) -> subprocess.CompletedProcess[str]:
        done = self.node.call(*command)
        assert done.returncode == 0, done.stderr
        return done

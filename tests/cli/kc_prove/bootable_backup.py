"""A backup that boots in a real QEMU, and stand-ins for the programs that confine it."""

import subprocess

from tests.cli.node import FakeNode
from tests.cli.printing_guest import DEFINITION, printing_disk

# tests/container has the real systemd-run and setpriv
SYSTEMD_RUN = '#!/bin/sh\nwhile [ "$1" != unshare ]; do shift; done\nexec "$@"\n'
SETPRIV = """#!/bin/sh
while :; do case $1 in --pdeathsig) shift 2 ;; --) shift; break ;; -*) shift ;; *) break ;; esac; done
for word; do case $word in */box/vm/*/pid) chown root "${word%/pid}" ;; esac; done  # as QEMU stays root
exec "$@"
"""
# beside other tests, an idle-priority process may wait for minutes
CHRT = '#!/bin/sh\nshift 2\nexec "$@"\n'


class Backup:
    """A backup of the guest `mail`, whose disk prints a text."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.folder = node, node.base / "store/mail_2026-12-21_020000"
        self.folder.mkdir(parents=True)
        for name, script in (("systemd-run", SYSTEMD_RUN), ("setpriv", SETPRIV), ("chrt", CHRT)):
            (node.base / "bin" / name).write_text(script)
            (node.base / "bin" / name).chmod(0o755)
        (self.folder / "mail.yml").write_text(DEFINITION)
        conf = node.etc / "kisscluster.conf"
        conf.write_text(f"backup = {self.folder.parent}\n{conf.read_text()}")
        (node.etc / "vm/mail.conf").write_text((node.etc / "vm/web1.conf").read_text())
        self.prints("mail login: ")

    def prints(self, text: str) -> None:
        raw = self.node.base / "disk.raw"
        raw.write_bytes(printing_disk(text))
        image = self.folder / "disk0.qcow2"
        subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image], check=True)

    def prove(self, *options: str) -> tuple[int, str, str]:
        scratch = self.node.base / "scratch"
        scratch.mkdir(exist_ok=True)
        of = "mail" if self.folder.is_dir() else str(self.folder)
        done = self.node.call("kc-prove", "--scratch", str(scratch), *options, of)
        assert not list(scratch.iterdir()) and not (self.node.run / "box").exists(), "nothing is left of it"
        return done.returncode, done.stdout, done.stderr

    def record(self, kind: str) -> str:
        file = self.node.lib / "past" / kind / "mail"
        return file.read_text().partition(" ")[2].strip() if file.exists() else ""

"""A pair whose nodes each keep backups in a local folder."""

from pathlib import Path

from tests.cli.node import FakeNode

# On node2 the store is another folder. {silent} matches the addresses at which ssh fails.
PEER_SSH = """\
#!/bin/sh
for line; do :; done
case " $* " in {silent}) echo "Connection timed out" >&2; exit 255 ;; esac
echo Welcome; echo Welcome >&2; printf 'to node2: '
eval "$(printf %s "$line" | sed "s,{here},{there},g; s,/etc/fstab,{there}/fstab,")"
"""


class TwoStores:
    """Each node has its own folder for backups. node1's holds a backup of the 21st."""

    def __init__(self, node: FakeNode, backup: Path) -> None:
        self.node, self.here, self.there = node, backup.parent, node.base / "node2"
        conf = node.etc / "kisscluster.conf"
        conf.write_text(f"backup = {self.here}\n" + conf.read_text())
        self.there.mkdir()
        (self.there / "fstab").write_text("# backups\nUUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw 0 0\n")
        self.block_ssh("none")

    def block_ssh(self, which: str) -> None:
        (self.node.base / "bin/ssh").write_text(PEER_SSH.format(silent=which, here=self.here, there=self.there))

    def add(self, folder: Path, day: int, vm: str = "web1") -> str:
        """Add a backup of another day."""
        new = folder / f"{vm}_2026-12-{day}_020000"
        new.mkdir()
        (new / f"{vm}.yml").write_text(f"# {vm}, as it was at 2026-12-{day} 02:00:00 +0000.\ndisks: [3M, 2M]\n")
        return new.name

    def record_last(self, name: str) -> None:
        """Record this backup as the last one that was made."""
        self.node.facts({f"../lib/past/backup/{name.partition('_')[0]}": f"1797000000 {self.here}/{name}"})

    def question(self, name: str) -> str:
        return self.node.call("kc-restore", name).stderr

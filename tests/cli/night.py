"""A node with nightly jobs. kc-backup, kc-compare and kc-prove are stubs that record their calls."""

import json
import time

from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.node import FakeNode

HOUR, DAY = 3600, 86400
# logs each guest, records a backup, and fails for a guest that has a file full.VM
BACKUP_STUB = """\
#!/bin/sh
case $* in *--dry-run) exit ;; esac
for vm; do :; done
echo "$vm" >> {log}
test ! -e {base}/full.$vm || {{ echo "a warning" >&2; echo "kc-backup: $vm: no backup: {reason}" >&2; exit 69; }}
mkdir -p {lib}/past/backup
echo "{now} /srv/backup/$vm" > {lib}/past/backup/$vm
"""
FULL = "/srv/backup: No space left on device"


class Night:
    """node1 runs web1 and web3, the peer runs web2, and web4 is stopped. The backups were due an hour ago."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.log = node, node.base / "backups"
        for vm in ("web3", "web4"):
            (node.etc / f"vm/{vm}.conf").write_text((node.etc / "vm/web1.conf").read_text())
            node.drbd(vm, PRIMARY)
        node.drbd("web1", PRIMARY)
        node.drbd("web2", SECONDARY)
        node.facts({"local/running/web1": "", "local/running/web3": "", "peer/local/running/web2": "",
                    "local/stopped/web4": "yes 1"})
        stub = node.base / "bin/kc-backup"
        now = int(time.time())
        stub.write_text(BACKUP_STUB.format(log=self.log, base=node.base, lib=node.lib, reason=FULL, now=now))
        stub.chmod(0o755)
        self.store(now - HOUR)
        node.facts({"tried/pair": str(now)})  # saving the pair is not due
        self.proven = node.base / "proven"
        for name in ("compare", "prove"):
            stub = node.base / f"bin/kc-{name}"
            stub.write_text(f'#!/bin/sh\nfor vm; do :; done\necho {name} "$vm" >> {self.proven}\n')
            stub.chmod(0o755)

    def store(self, begin: float, more: str = "") -> None:
        """Configure backups that begin at this time of day."""
        self.node.configure()
        conf = self.node.etc / "kisscluster.conf"
        conf.write_text(f"backup = /srv/backup\nbackup_at = {time.strftime('%H:%M', time.localtime(begin))}\n{more}"
                        + conf.read_text())

    def full(self, vm: str, yes: bool = True) -> None:
        mark = self.node.base / f"full.{vm}"
        mark.touch() if yes else mark.unlink()

    def record(self, kind: str, vm: str, ago: float, text: str = "") -> int:
        """Return the recorded time, because a second look at the clock may fall into the next minute."""
        when = int(time.time() - ago)
        path = self.node.lib / "past" / kind / vm
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{when} {text}\n")
        return when

    def run(self) -> list[str]:
        """Run kc-night, and return the guests that it backed up."""
        done = self.node.call("kc-night")
        assert done.returncode == 0, done.stderr
        names = self.log.read_text().split() if self.log.exists() else []
        self.log.unlink(missing_ok=True)
        return names

    def alarms(self) -> dict[str, str]:
        facts = json.loads(self.node.call("kc-status", "--json").stdout)
        return {item["about"]: item["text"] for item in facts["problems"] if item["topic"] == "backup"}

"""A node on which kc-doctor finds nothing, until a test changes one thing."""

import json
import re
from pathlib import Path

import pytest

from kisscluster.base.config import digest, load
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import BIN, LOG_IN, FakeNode, is_root

BY_HAND = (BIN.parent / "docs/install-by-hand.md").read_text()
SPEED = "disk { al-extents 6433; } net { max-buffers 8000; }"
SYSTEMCTL_SHOW = """case "$*" in
*kisscluster.target) echo enabled;;
*drbd.service) echo disabled;;
*RuntimeWatchdogUSec) echo 30s;;
esac
"""


def dump() -> str:
    """The output of `drbdadm dump` for the manual's resource, for both guests."""
    found = re.search(r"^    (resource web1 {.*?^    })", BY_HAND, re.S | re.M)
    assert found
    web1 = re.sub(r"^\s*protocol C;", "net { protocol C; }", found[1], flags=re.M)
    return f"# /etc/drbd.conf\ncommon {{\n{SPEED}\n}}\n\n{web1}\n" + web1.replace("web1", "web2")


def interfaces() -> list[dict[str, object]]:
    def link(name: str, address: str = "", kind: str = "", mtu: int = 1500) -> dict[str, object]:
        fields: dict[str, object] = {"ifname": name, "mtu": mtu, "addr_info": [{"family": "inet", "local": address}]}
        return {**fields, "linkinfo": {"info_kind": kind}} if kind else fields
    return [link("lo", "127.0.0.1"), link("br0", "192.0.2.11", "bridge"), link("enp3s0", "10.0.0.1", mtu=9000),
            {"ifname": "eno1", "ifindex": 2, "master": "br0", "addr_info": []}]


class DoctorNode(FakeNode):
    """node1, set up correctly."""

    def __init__(self, base: Path) -> None:
        super().__init__(base)
        for file, text in {"dev/watchdog0": "", "dev/kvm": "", "usr/sbin/sendmail": "",
                           "meminfo": "MemTotal: 1048576 kB\n", "proc/sys/kernel/panic": "10\n"}.items():
            self.put(file, text)
        (self.etc / "notify.d").mkdir()
        (self.etc / "notify.d/mail").touch(0o755)
        (self.etc / "secret").write_text("0123456789abcdef" * 4)
        (self.etc / "secret").chmod(0o600)
        (base / "bin/qemu-system-x86_64").symlink_to("/bin/true")
        self.ssh(LOG_IN)
        self.answer("systemctl", "show", SYSTEMCTL_SHOW)
        self.answer("timedatectl", "show", "echo yes")
        self.answer("ping", "-nq", "echo 24 packets transmitted, 24 received")
        self.ip(interfaces())
        self.dump(dump())
        self.drbd("web1", PRIMARY)
        self.facts({"peer/local/config": self.digest(), "local/running/web1": ""})
        self.facts({"confined/web1": "folder=yes files=yes network=yes peer=yes"})

    def ssh(self, script: str) -> None:
        """Set what ssh to the peer does."""
        (self.base / "bin/ssh").write_text(f'#!/bin/sh\nfor line; do :; done\n{script}\n')

    def put(self, file: str, text: str) -> None:
        path = self.base / "root" / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def digest(self) -> str:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("KC_NODE", "node1")
            return digest(load(str(self.etc / "kisscluster.conf")))

    def ip(self, links: list[dict[str, object]]) -> None:
        (self.base / "ip.json").write_text(json.dumps(links))
        self.answer("ip", "-json", f"cat {self.base / 'ip.json'}")

    def dump(self, text: str) -> None:
        (self.base / "dump").write_text(text)
        self.answer("drbdadm", "dump", f"cat {self.base / 'dump'}")

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "KC_ROOT": str(self.base / "root"),
                "KC_MEMINFO": str(self.base / "root/meminfo")}

    def edit(self, file: str, old: str, new: str, same: bool = True) -> None:
        """Change a configuration file on both nodes, or with `same=False` only here."""
        path = self.etc / file
        text = path.read_text()
        assert old in text
        path.write_text(text.replace(old, new))
        if same:
            self.facts({"peer/local/config": self.digest()})

    def expect(self, status: int, *parts: str) -> str:
        """Run kc-doctor and return its output. One line must contain all `parts`."""
        done = self.call("kc-doctor")
        assert done.returncode == status, done
        if any(parts):
            assert [line for line in done.stdout.splitlines() if all(part in line for part in parts)], done.stdout
        assert not done.stderr or (not is_root() and done.stderr == "kc-doctor: only root can see all of it\n")
        return done.stdout

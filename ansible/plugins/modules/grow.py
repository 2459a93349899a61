#!/usr/bin/python
"""Makes DRBD, and a running guest, use the new size of an enlarged disk."""

from __future__ import annotations

DOCUMENTATION = r"""
module: grow
short_description: Make DRBD and the guest use a disk's new size (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Run it on both nodes after both backing devices are enlarged. The node on which the disk is primary resizes it.
    If there is none, the guest's home node promotes the disk for that moment. The new space is not resynced.
options:
  name:
    description: The guest.
    type: str
    required: true
  volume:
    description: The disk's volume number.
    type: int
    required: true
  size:
    description: The minimum size in bytes, as the guest sees it.
    type: int
    required: true
  home:
    description: Whether this node is the guest's home node.
    type: bool
    required: true
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: Grow
  kisscluster.pair.grow:
    name: web1
    volume: 0
    size: 21474836480
    home: true
"""

RETURN = r"""
waits:
  description: Why the disk cannot grow now. Empty if it has grown, or if the peer resizes it.
  type: str
  returned: always
"""

import fcntl
import json
import os
import time

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.node import device_size

LOCKS = "/run/kisscluster/lock"
SNAPSHOTS = ("/run/kisscluster/snapshot", "/run/kisscluster/peer/local/snapshot")
RESIZE_TIMEOUT = 10.0  # seconds


class Disk:
    """One disk of a guest."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.name: str = module.params["name"]
        self.volume: int = module.params["volume"]
        self.part = f"{self.name}/{self.volume}"
        self.in_backup = self.has_snapshot = False

    def query(self, question: str) -> str:
        """The first word that drbdadm prints; empty if it fails."""
        status, output, _ = self.module.run_command(["drbdadm", question, self.part])
        return str(output.split()[0]) if status == 0 and output.split() else ""

    def size(self) -> int:
        try:
            return device_size(self.name, self.volume)
        except OSError:
            return 0

    def waits(self) -> str:
        """Why DRBD cannot grow it now."""
        state, disks = self.query("cstate"), self.query("dstate")
        if state == "Connected" and disks == "UpToDate/UpToDate" and self.query("role") != "Primary/Primary":
            return ""
        return f"{self.part} is {state or 'not up'} {disks}: it can grow only when in sync and not being migrated"

    def warn_of_snapshot(self) -> None:
        if any(os.path.exists(f"{folder}/{self.name}") for folder in SNAPSHOTS):
            self.module.warn(f"{self.name}: the larger disk ends its snapshot")

    def resize(self, wanted: int) -> None:
        """Grow to the size that both backing devices have, without a resync of the new space."""
        # options after -- are passed to drbdsetup; drbdadm itself does not know this one
        self.module.run_command(["drbdadm", "--", "--assume-clean", "resize", self.part], check_rc=True)
        end = time.monotonic() + RESIZE_TIMEOUT
        while self.size() < wanted:
            if time.monotonic() > end:
                self.module.fail_json(f"{self.part}: still {self.size() >> 20} MiB, though drbdadm resize succeeded")
            time.sleep(0.2)

    def resize_as_primary(self, wanted: int) -> None:
        """DRBD needs a primary to resize. The lock keeps kc-promote and kc-demote out meanwhile."""
        os.makedirs(LOCKS, exist_ok=True)
        with open(f"{LOCKS}/{self.name}", "a", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.module.run_command(["drbdadm", "primary", self.name], check_rc=True)
            try:
                self.resize(wanted)
            finally:
                self.module.run_command(["drbdadm", "secondary", self.name], check_rc=True)

    def guest_sees(self) -> int | None:
        """The size in bytes that QEMU shows to the guest; None if the guest does not run here."""
        status, output, stderr = self.module.run_command(["kc-monitor", self.name, "qmp", "query-named-block-nodes"])
        if status == 1:
            return None
        if status:
            self.module.fail_json(f"kc-monitor: {status}: {stderr.strip()}")
        sizes = {node.get("node-name"): node["image"]["virtual-size"] for node in json.loads(output)}
        self.in_backup = f"kc-guard{self.volume}" in sizes
        self.has_snapshot = f"kc-kept{self.volume}" in sizes
        return int(sizes[f"disk{self.volume}"]) if f"disk{self.volume}" in sizes else None

    def resize_in_qemu(self, size: int) -> None:
        if self.has_snapshot:  # QEMU cannot resize a disk that has a snapshot
            self.module.run_command(["kc-snapshot", "--delete", self.name], check_rc=True)
        arguments = json.dumps({"node-name": f"disk{self.volume}", "size": size})
        self.module.run_command(["kc-monitor", self.name, "qmp", "block_resize", arguments], check_rc=True)


def grow(module: AnsibleModule, disk: Disk) -> bool:
    """DRBD first, then the guest; True when something was, or would be, changed."""
    wanted, roles = module.params["size"], disk.query("role")
    unused = roles in ("Secondary/Secondary", "Secondary/Unknown")
    mine = roles.startswith("Primary/") or (unused and module.params["home"])
    due = mine and disk.size() < wanted
    if due and (waits := disk.waits()):
        module.exit_json(changed=False, waits=waits)
    if due:
        disk.warn_of_snapshot()
    if due and not module.check_mode:
        (disk.resize if roles.startswith("Primary/") else disk.resize_as_primary)(wanted)
    seen = disk.guest_sees() if roles.startswith("Primary/") else None
    behind = seen is not None and seen < disk.size()
    if behind and disk.in_backup:
        waits = f"{disk.part}: the guest sees the new size once its backup has ended: run this again then"
        module.exit_json(changed=due, waits=waits)
    if behind and not due:
        disk.warn_of_snapshot()
    if behind and not module.check_mode:
        disk.resize_in_qemu(disk.size())
    return due or behind


def main() -> None:
    module = AnsibleModule(
        {
            "name": {"type": "str", "required": True},
            "volume": {"type": "int", "required": True},
            "size": {"type": "int", "required": True},
            "home": {"type": "bool", "required": True},
        },
        supports_check_mode=True,
    )
    module.exit_json(changed=grow(module, Disk(module)), waits="")


if __name__ == "__main__":
    main()

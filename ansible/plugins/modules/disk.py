#!/usr/bin/python
"""Manages the backing device of a guest's disk: a logical volume, or a file in a test setup."""

from __future__ import annotations

DOCUMENTATION = r"""
module: disk
short_description: Create, enlarge or remove the backing device of a DRBD disk (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Manages a logical volume, or a plain file if the path is not below /dev. Never shrinks a disk.
  - An existing logical volume is used only if this module created it, or if O(known) is true.
  - The end of new space is zeroed, so that DRBD does not find the meta-data of an earlier disk there.
options:
  path:
    description: C(/dev/GROUP/NAME), or a file's path.
    type: path
    required: true
  size:
    description: The minimum size in bytes.
    type: int
  known:
    description: Whether the node's DRBD configuration already refers to the disk.
    type: bool
    default: false
  state:
    description: Whether the disk should exist.
    type: str
    choices: [present, absent]
    default: present
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: Disk of web1
  kisscluster.pair.disk:
    path: /dev/vg0/web1
    size: 21475885056
"""

RETURN = r"""
"""

import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.volumes import NEW_TAG, OWN_TAG, Found, refusal

CLEARED = 16 << 20  # covers all of a firmware or TPM volume, which must look unused


def clear_end(path: str, start: int, end: int) -> None:
    """Zero the end of the new space, where DRBD keeps its meta-data. Nothing before `start` is touched."""
    start = max(start, end - CLEARED)
    with open(path, "r+b") as stream:
        stream.seek(start)
        stream.write(bytes(end - start))
        stream.flush()
        os.fsync(stream.fileno())


class File:
    """A plain file."""

    def __init__(self, module: AnsibleModule, path: str) -> None:
        self.path = path

    def found(self) -> Found | None:
        if not os.path.exists(self.path):
            return None
        return Found(os.stat(self.path).st_size, 1 << 20, [OWN_TAG])

    def make(self, size: int) -> None:
        with open(f"{self.path}.new", "wb") as stream:
            stream.truncate(size)
        os.rename(f"{self.path}.new", self.path)

    def finish(self, size: int) -> None:
        """A file is complete as soon as it exists."""

    def grow(self, before: int, size: int) -> None:
        os.truncate(self.path, size)

    def remove(self) -> None:
        os.unlink(self.path)


class Volume:
    """A logical volume. A tag marks it as created by this module."""

    def __init__(self, module: AnsibleModule, path: str) -> None:
        self.path = path
        self.module = module
        self.name = path[len("/dev/") :]

    def run(self, *argv: str) -> str:
        return str(self.module.run_command(list(argv), check_rc=True)[1])

    def found(self) -> Found | None:
        group, name = self.name.split("/")
        columns = "lv_size,vg_extent_size,lv_tags"
        out = self.run("lvs", "--noheadings", "--nosuffix", "--units=b", "-o", columns, "-S", f"lv_name={name}", group)
        fields = out.split()
        if not fields:
            return None
        return Found(int(fields[0]), int(fields[1]), fields[2].split(",") if len(fields) > 2 else [])

    def make(self, size: int) -> None:
        group, name = self.name.split("/")
        half = f"--addtag={NEW_TAG}"
        self.run("lvcreate", "--yes", "--wipesignatures=y", half, f"--size={size}b", f"--name={name}", group)
        made = self.found()
        self.finish(made.size if made else size)

    def finish(self, size: int) -> None:
        clear_end(self.path, 0, size)
        self.run("lvchange", f"--deltag={NEW_TAG}", f"--addtag={OWN_TAG}", self.name)

    def grow(self, before: int, size: int) -> None:
        self.run("lvextend", f"--size={size}b", self.name)
        grown = self.found()
        clear_end(self.path, before, grown.size if grown else size)

    def remove(self) -> None:
        self.run("lvremove", "--yes", self.name)


def ensure(module: AnsibleModule, disk: File | Volume, size: int) -> bool:
    """Create or enlarge the disk. Returns whether something was, or would be, changed."""
    found, dry = disk.found(), module.check_mode
    if found is None:
        if not dry:
            disk.make(size)
        return True
    if why := refusal(disk.path, found, size, module.params["known"]):
        module.fail_json(why)
    if NEW_TAG in found.tags and not dry:
        disk.finish(found.size)
    if found.size < size and not dry:
        disk.grow(found.size, size)
    return found.size < size or NEW_TAG in found.tags


def main() -> None:
    module = AnsibleModule(
        {
            "path": {"type": "path", "required": True},
            "size": {"type": "int"},
            "known": {"type": "bool", "default": False},
            "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
        },
        required_if=[("state", "present", ("size",))],
        supports_check_mode=True,
    )
    path = module.params["path"]
    disk = Volume(module, path) if path.startswith("/dev/") else File(module, path)
    if module.params["state"] == "present":
        module.exit_json(changed=ensure(module, disk, module.params["size"]))
    there = disk.found() is not None
    if there and not module.check_mode:
        disk.remove()
    module.exit_json(changed=there)


if __name__ == "__main__":
    main()

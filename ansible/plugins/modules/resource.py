#!/usr/bin/python
"""Creates missing meta-data for a guest's DRBD resource, and brings the resource up."""

from __future__ import annotations

DOCUMENTATION = r"""
module: resource
short_description: Create DRBD meta-data on a guest's new disks and bring the resource up (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Meta-data is written only if DRBD reports that a disk has none. The module fails on output that it does not know.
options:
  name:
    description: The name of the resource, which is also the guest's name.
    type: str
    required: true
  volumes:
    description: The volume numbers of its disks.
    type: list
    elements: int
    required: true
  renewed:
    description: Whether the resource's file has just changed.
    type: bool
    default: false
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: Resource of web1
  kisscluster.pair.resource:
    name: web1
    volumes: [0]
"""

RETURN = r"""
name:
  description: The resource.
  type: str
  returned: always
fresh:
  description: The volumes that never had data.
  type: list
  elements: int
  returned: always
"""

import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.node import JUST_CREATED, identifiers


class Resource:
    """drbdadm for one resource."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.name: str = module.params["name"]
        self.volumes: list[int] = module.params["volumes"]

    def drbdadm(self, *arguments: str) -> None:
        self.module.run_command(["drbdadm", *arguments], check_rc=True)

    def identifiers(self) -> dict[int, str | None]:
        """DRBD's identifier of each disk's data."""
        try:
            return identifiers(self.module, self.name, self.volumes)
        except ValueError as error:
            if not self.module.check_mode:
                self.module.fail_json(str(error))
            return dict.fromkeys(self.volumes)  # its file is not written in check mode

    def is_up(self) -> bool:
        return bool(self.module.run_command(["drbdadm", "role", self.name])[0] == 0)

    def make(self, empty: list[int]) -> None:
        """Create meta-data on new disks, and take the resource down: DRBD learns of new volumes only when it connects.

        Without a new disk the resource stays up, because a guest may be writing to it.
        """
        for volume in empty:
            # without the size, DRBD splits all I/O into 4 KiB until the nodes connect (docs/dev/drbd.md, "Meta-data")
            self.drbdadm("--", "--force", "--peer-max-bio-size=1M", "create-md", f"{self.name}/{volume}")
        if empty and self.is_up():
            self.drbdadm("down", self.name)


def main() -> None:
    module = AnsibleModule(
        {
            "name": {"type": "str", "required": True},
            "volumes": {"type": "list", "elements": "int", "required": True},
            "renewed": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    resource = Resource(module)
    if module.check_mode and not os.path.exists(f"/etc/drbd.d/{resource.name}.res"):
        module.exit_json(changed=True, name=resource.name, fresh=resource.volumes)
    empty = [volume for volume, found in resource.identifiers().items() if found is None]
    changed = bool(empty or module.params["renewed"] or not resource.is_up())
    if changed and not module.check_mode:
        resource.make(empty)
        resource.drbdadm("adjust", resource.name)
    fresh = [volume for volume, found in resource.identifiers().items() if found in (None, JUST_CREATED)]
    module.exit_json(changed=changed, name=resource.name, fresh=fresh)


if __name__ == "__main__":
    main()

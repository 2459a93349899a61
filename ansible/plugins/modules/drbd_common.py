#!/usr/bin/python
"""Give DRBD's common options what KISScluster needs, and keep the administrator's values."""

from __future__ import annotations

DOCUMENTATION = r"""
module: drbd_common
short_description: Install DRBD's common options (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Sets the options that KISScluster needs, and adds the missing options for speed. All others stay.
  - Does not apply the options.
options:
  path:
    description: The file.
    type: path
    required: true
  cable:
    description: The speed of the storage link in MiB/s. Without it, the module only reports.
    type: int
  agreed:
    description: The options on which the nodes must agree, such as the secret. Those that it lacks are removed.
    type: dict
    default: {}
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Write DRBD's common options
  kisscluster.pair.drbd_common:
    path: /etc/drbd.d/global_common.conf
    cable: 125
"""

RETURN = r"""
agreed:
  description: This node's values of the options on which the nodes must agree. Use no_log.
  type: dict
  returned: without the option cable
error:
  description: Why drbdadm refuses the file, or empty.
  type: str
  returned: without the option cable
has_disks:
  description: A DRBD resource is configured or up.
  type: bool
  returned: without the option cable
"""

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.drbd_common import AGREED, DRBDADM, SECRET, installed, overruled, read, syntax_error, write
from ..module_utils.drbd_config import common_options, has_resource


def has_disks(folder: Path) -> bool:
    files = [folder.parent / "drbd.conf", *folder.glob("*.res")]
    return any(has_resource(read(file)) for file in files) or " cs:" in read(Path("/proc/drbd"))


def install(module: AnsibleModule, file: Path) -> bool:
    before = read(file)
    after = installed(before, module.params["cable"], module.params["agreed"])
    is_exposed = SECRET in common_options(after) and (not file.exists() or file.stat().st_mode & 0o077 != 0)
    if names := overruled(before):
        module.warn(f"{file}: KISScluster needs its own value of {', '.join(names)}, so yours is replaced")
    if is_exposed and not module.check_mode:
        file.touch(0o600)
        file.chmod(0o600)
    if after != before and not module.check_mode:
        write(module, file, after)
    return is_exposed or after != before


def main() -> None:
    arguments = {
        "path": {"type": "path", "required": True},
        "cable": {"type": "int"},
        "agreed": {"type": "dict", "default": {}, "no_log": True},
    }
    module = AnsibleModule(argument_spec=arguments, supports_check_mode=True)
    file = Path(module.params["path"])
    try:
        if module.params["cable"] is not None:
            module.exit_json(changed=install(module, file.resolve()))
        agreed = {name: value for name, value in common_options(read(file)).items() if name in AGREED}
        error = syntax_error(module, file) if file.exists() and Path(DRBDADM).exists() else ""
        module.exit_json(changed=False, agreed=agreed, has_disks=has_disks(file.parent), error=error)
    except OSError as error:
        module.fail_json(msg=f"{file}: {error}")


if __name__ == "__main__":
    main()

#!/usr/bin/python
"""Add the options for speed to DRBD's common options, and keep all that is there."""

from __future__ import annotations

DOCUMENTATION = r"""
module: drbd_speed
short_description: Add the options for speed to DRBD's common options (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Adds al-extents and max-buffers to the section common, unless it has them. Every other byte of the file stays.
  - Leaves a file without that section alone, because DRBD refuses all its files if another one has the section, too.
  - Does not apply the options.
options:
  path:
    description: The file.
    type: path
    required: true
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Add DRBD's options for speed
  kisscluster.pair.drbd_speed:
    path: /etc/drbd.d/global_common.conf
"""

RETURN = r"""
al_extents:
  description: The value that the section common had before, or empty.
  type: str
  returned: success
csums_alg:
  description: Likewise.
  type: str
  returned: success
skipped_because:
  description: Why the options cannot be added, or empty.
  type: str
  returned: success
"""

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.drbd_common import read, with_speed, write
from ..module_utils.drbd_config import common_options, has_common


def main() -> None:
    module = AnsibleModule(argument_spec={"path": {"type": "path", "required": True}}, supports_check_mode=True)
    file = Path(module.params["path"]).resolve()
    try:
        before = read(file)
        kept = {key.replace("-", "_"): common_options(before).get(key, "") for key in ("al-extents", "csums-alg")}
        if not has_common(before):
            module.exit_json(changed=False, skipped_because=f"{file} has no section common", **kept)
        after = with_speed(before)
        if after != before and not module.check_mode:
            write(module, file, after)
    except OSError as error:
        module.fail_json(msg=f"{file}: {error}")
    module.exit_json(changed=after != before, skipped_because="", **kept)


if __name__ == "__main__":
    main()

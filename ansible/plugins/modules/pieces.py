#!/usr/bin/python
"""Lists the commands that copy a new guest's images, piece by piece, so that the progress can be shown."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pieces
short_description: List the commands that copy a guest's images (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Run it on the guest's home node. Changes nothing.
options:
  name:
    description: The guest.
    type: str
    required: true
  copies:
    description: Its files, from C(kisscluster.pair.plan).
    type: list
    elements: dict
    required: true
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: List
  kisscluster.pair.pieces:
    name: "{{ vm.name }}"
    copies: "{{ vm.copies }}"
"""

RETURN = r"""
pieces:
  description: Each command as C(argv), with the C(guest), its C(file), and the bytes C(done) after it of the C(total).
  type: list
  elements: dict
  returned: always
"""

from itertools import accumulate

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.images import info, pieces


def main() -> None:
    """Ask qemu-img for each image's format and size."""
    options = {"name": {"type": "str", "required": True},
               "copies": {"type": "list", "elements": "dict", "required": True}}
    module = AnsibleModule(options, supports_check_mode=True)
    name, out = module.params["name"], []
    for copy in module.params["copies"]:
        file, (image, why) = copy["file"], info(module, copy)
        if image is None:
            module.fail_json(why)
        found = pieces(file, image["format"], image["virtual-size"], f"/dev/drbd/by-res/{name}/{copy['volume']}")
        out += [{**piece, "guest": name, "file": file} for piece in found]
    sums = list(accumulate(piece["bytes"] for piece in out))
    out = [{**piece, "done": done, "total": sums[-1]} for piece, done in zip(out, sums, strict=True)]
    module.exit_json(changed=False, pieces=out)


if __name__ == "__main__":
    main()

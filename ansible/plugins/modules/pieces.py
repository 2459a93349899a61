#!/usr/bin/python
"""Lists the commands that copy a new guest's images, piece by piece, so that the progress can be shown."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pieces
short_description: List the commands that copy a guest's images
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
  lib:
    description: Where the modules of the kisscluster package are.
    type: path
    default: /usr/share/kisscluster/lib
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
from typing import Any

from ansible_collections.kisscluster.pair.plugins.module_utils.images import examined

from ansible.module_utils.basic import AnsibleModule


def pieces_of(module: AnsibleModule, copy: dict[str, Any]) -> list[dict[str, Any]]:
    """Check the image again: the copies of other guests may have taken hours since the first check."""
    name, (source, why) = module.params["name"], examined(module.params["lib"], copy)
    if why:
        module.fail_json(f"{copy['file']}: {why}")
    from kisscluster.images.api import pieces

    found = pieces(source, f"/dev/drbd/by-res/{name}/{copy['volume']}")
    return [{"argv": piece.argv, "bytes": piece.size, "guest": name, "file": copy["file"]} for piece in found]


def main() -> None:
    options = {"name": {"type": "str", "required": True},
               "copies": {"type": "list", "elements": "dict", "required": True},
               "lib": {"type": "path", "default": "/usr/share/kisscluster/lib"}}
    module = AnsibleModule(options, supports_check_mode=True)
    out = [piece for copy in module.params["copies"] for piece in pieces_of(module, copy)]
    sums = list(accumulate(piece["bytes"] for piece in out))
    out = [{**piece, "done": done, "total": sums[-1]} for piece, done in zip(out, sums, strict=True)]
    module.exit_json(changed=False, pieces=out)


if __name__ == "__main__":
    main()

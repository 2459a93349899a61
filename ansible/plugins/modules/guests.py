#!/usr/bin/python
"""Hands a request to the KISScluster on a node. plugins/action/guests.py prepares it."""

from __future__ import annotations

DOCUMENTATION = r"""
module: guests
short_description: One stage of the role vms (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - The tasks of the role C(kisscluster.pair.vms) show the arguments of each stage.
  - The planner and its steps belong to the package kisscluster. This plugin carries their data between the nodes.
options:
  verb: {description: What the node does., type: str, required: true, choices: [look, plan, take]}
  request: {description: Its input as JSON., type: str, required: true}
author: KISScluster maintainers
"""

import sys

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.oldest_release import installed, refusal

LIB = "/usr/share/kisscluster/lib"


def main() -> None:
    options = {
        "verb": {"type": "str", "required": True, "choices": ["look", "plan", "take"]},
        "request": {"type": "str", "required": True, "no_log": True},  # it would fill the journal
    }
    module = AnsibleModule(options, supports_check_mode=True)
    if module.params["verb"] == "look" and (lines := refusal(module, "this node", installed(module))):
        module.fail_json(" ".join(lines))
    sys.path.insert(0, LIB)
    try:
        from kisscluster.configure.api import serve
    except ImportError as error:
        module.fail_json(f"KISScluster is not installed: run kisscluster.pair.install ({error})")
    module.exit_json(changed=False, answer=serve(module.params["verb"], module.params["request"]))


if __name__ == "__main__":
    main()

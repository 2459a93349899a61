#!/usr/bin/python
"""Give a node its bridges and its storage address, and keep all that its network has."""

from __future__ import annotations

DOCUMENTATION = r"""
module: network
short_description: Set up the networks of a node (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Keeps what works now, or changes nothing. If the new network does not work, the node puts the old one back.
  - Adds the bridge of a new VLAN to a running node, unless it hears a guest tag that VLAN.
options:
  request:
    description: The inventory's settings. Without them, only stanzas that compete with our files are disabled.
    type: dict
  timeout:
    description: Seconds until the new network must work. Spanning tree can block a port for 50.
    type: float
    default: 90
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Leave one manager for each card
  kisscluster.pair.network:
"""

RETURN = r"""
errors:
  description: Why the module failed, a line each.
  type: list
  returned: always
notices:
  description: What the administrator should know about the change.
  type: list
  returned: always
lacks_ifupdown:
  description: Whether the machine has no ifup.
  type: bool
  returned: success
"""

from ansible.module_utils.basic import AnsibleModule

TEXT, NUMBER = {"type": "str", "default": ""}, {"type": "int", "default": 0}
SIDE = {"type": "dict",
        "options": {"address": TEXT, "interface": TEXT, "prefix": NUMBER, "vlan": NUMBER, "mtu": NUMBER}}
REQUEST = {
    "manager": {"type": "str", "choices": ["networkd", "ifupdown"]}, "production": SIDE, "storage": SIDE, "ping": TEXT,
    "bridge": TEXT, "gateway": TEXT, "dns": {"type": "list", "elements": "str", "default": []},
    "bridges": {"type": "list", "elements": "dict", "default": [], "options": {"name": TEXT, "vlan": NUMBER}}}


def main() -> None:
    # Not at the top, so that this file also loads outside a collection
    from ..module_utils.network.act import configure
    from ..module_utils.network.facts import Request, Side

    options = {"request": {"type": "dict", "options": REQUEST}, "timeout": {"type": "float", "default": 90}}
    module = AnsibleModule(argument_spec=options, supports_check_mode=True)
    request = None
    if given := module.params["request"]:
        request = Request(**given | {"production": Side(**given["production"]), "storage": Side(**given["storage"]),
                                     "bridges": [(one["name"], one["vlan"]) for one in given["bridges"]]})
    report = configure(request, module.params["timeout"], module.check_mode)
    if report["errors"]:
        module.fail_json(msg=" ".join(report["errors"]), errors=report["errors"], notices=[])
    module.exit_json(**report)


if __name__ == "__main__":
    main()

#!/usr/bin/python
"""Find out whether a node or its peer is too old for these playbooks. debian/kisscluster.preinst has the same rule."""

from __future__ import annotations

DOCUMENTATION = r"""
module: check_version
short_description: Find out whether a node or its peer is too old for these playbooks (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Changes nothing. The peer's version is the one that the node's kc-heartbeat has heard.
options:
  node: {description: The node's name., type: str, required: true}
  peer: {description: Its peer's name., type: str, required: true}
  upgrades_stopped: {description: Whether the run upgrades the package on a stopped node., type: bool, required: true}
author: KISScluster maintainers
"""

RETURN = r"""
refusal:
  description: The lines of the message, or empty.
  type: list
  returned: success
"""

import os
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.oldest_release import installed, refusal

PEER = Path("/run/kisscluster/peer/local")


def is_running(module: AnsibleModule) -> bool:
    listing = ["systemctl", "list-units", "--state=active,activating,deactivating", "--no-legend"]
    return bool(module.run_command([*listing, "kc-heartbeat.service", "kc-vm@*.service"], check_rc=True)[1].strip())


def peer_version() -> str:
    """Empty if the peer has not been heard. kc-heartbeat owns the folder, so follow no link and wait on no pipe."""
    try:
        with open(os.open(PEER / "version", os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), errors="replace") as stream:
            return stream.read(100).strip()
    except FileNotFoundError:
        return "0.1" if (PEER / "fit").exists() else ""  # 0.1 reports no version


def peer_refusal(module: AnsibleModule, node: str, peer: str) -> list[str]:
    """kc-heartbeat keeps the version of a dead peer."""
    lines = refusal(module, peer, peer_version())
    way_out = f"If that {peer} is gone for good, restart kc-heartbeat.service on {node}, which then forgets it."
    return [*lines, way_out] if lines else []


def check(module: AnsibleModule, node: str, peer: str, upgrades_stopped: bool) -> list[str]:
    version = installed(module)
    if version and is_running(module):
        return refusal(module, node, version) or peer_refusal(module, node, peer)
    return [] if upgrades_stopped else refusal(module, node, version)


def main() -> None:
    arguments = {
        "node": {"type": "str", "required": True},
        "peer": {"type": "str", "required": True},
        "upgrades_stopped": {"type": "bool", "required": True},
    }
    module = AnsibleModule(argument_spec=arguments, supports_check_mode=True)
    try:
        module.exit_json(changed=False, refusal=check(module, **module.params))
    except OSError as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()

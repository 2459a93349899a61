#!/usr/bin/python
"""Lists a node's DRBD resources and guests, and the pair's storage addresses."""

from __future__ import annotations

DOCUMENTATION = r"""
module: look
short_description: List a node's DRBD resources and guests (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Changes nothing.
options:
  config:
    description: The pair's configuration.
    type: path
    default: /etc/kisscluster/kisscluster.conf
  lib:
    description: Where the modules of the kisscluster package are.
    type: path
    default: /usr/share/kisscluster/lib
  template:
    description: The template for DRBD resources, used to recognise the files that the collection wrote.
    type: str
    default: ""
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: Look
  kisscluster.pair.look:
  register: look
"""

RETURN = r"""
storage:
  description: The storage address of each node.
  type: dict
  returned: always
resources:
  description: Port, minors and disks of each DRBD resource.
  type: dict
  returned: always
by_hand:
  description: For each hand-written DRBD resource, the statements that no template has, and the volumes with external
    meta-data.
  type: dict
  returned: always
thin:
  description: By node and DRBD resource, the volumes that this node's files treat as thin.
  type: dict
  returned: always
vms:
  description: The guests that are configured on the node.
  type: list
  elements: str
  returned: always
running:
  description: The guests that run on the node, or whose disk is primary there.
  type: list
  elements: str
  returned: always
definitions:
  description: The keys hardware and cpu from each guest configuration.
  type: dict
  returned: always
importing:
  description: The guests whose image was not copied to the end.
  type: list
  elements: str
  returned: always
missing:
  description: The peer's name while it is not installed yet, otherwise empty.
  type: str
  returned: always
machine:
  description: The newest virtual hardware that the node's QEMU supports, and the node's processor type.
  type: dict
  returned: always
"""

import glob
import json
import os
import sys
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.node import resources, thin
from ..module_utils.deprecated.planning import CREATION_KEYS, OTHERS
from ..module_utils.deprecated.written import FORMER, made_by_hand, options_of

IMPORT_FILE = "/var/lib/kisscluster/import."  # followed by a guest's name


def storage(module: AnsibleModule, file: str) -> dict[str, str]:
    """Each node's address on the storage network."""
    try:
        from configobj import ConfigObj
    except ImportError:
        module.fail_json("python3-configobj is missing: run kisscluster.pair.install first")
    try:
        nodes = ConfigObj(file, file_error=True, interpolation=False)["nodes"]
        return {name: nodes[name]["storage"] for name in nodes.sections}
    except (OSError, KeyError) as error:
        module.fail_json(f"{file}: {error}: run kisscluster.pair.install first")
        raise


def missing(module: AnsibleModule, file: str) -> str:
    """The node that is not installed yet. kc-status decides whether the line in the file still counts."""
    from configobj import ConfigObj

    if not (name := ConfigObj(file, interpolation=False).get("missing")):
        return ""
    status, output, why = module.run_command(["kc-status", "--json", "--config", file])
    if status > 1 or not output:
        module.fail_json(f"kc-status: {why.strip()}")
    return str(name) if json.loads(output).get("peer_missing") else ""


def definition(file: str) -> dict[str, Any]:
    """The settings chosen when the guest was created; empty if the file cannot be read."""
    from configobj import ConfigObj, ConfigObjError

    try:
        found = ConfigObj(file, interpolation=False, encoding="utf-8")
    except (OSError, UnicodeError, ConfigObjError):
        return {}
    return {key: int(found[key]) if str(found[key]).isdecimal() else found[key]
            for key in CREATION_KEYS if key in found}


def dumped(module: AnsibleModule) -> str:
    """The output of `drbdadm dump-xml`. Unless DRBD 8.4 is loaded, drbdadm rejects valid files."""
    command = ["drbdadm", "dump-xml"]
    status, output, _ = module.run_command(command)
    if status:
        try:
            with open(os.environ.get("KC_PROC_DRBD", "/proc/drbd"), encoding="ascii") as stream:
                version = stream.readline()
        except OSError:
            version = ""
        if not version.startswith("version: 8.4."):
            module.fail_json("DRBD 8.4 is not loaded on this node: run kc-status there for the cause and the fix")
        module.run_command(command, check_rc=True)
    return str(output)


def resources_of(module: AnsibleModule, addresses: list[str]) -> tuple[dict[str, Any], ...]:
    """The node's DRBD resources, details of the hand-written ones, and the thin volumes."""
    if not glob.glob("/etc/drbd.d/*.res"):
        return {}, {}, {}
    output = dumped(module)
    forms = [*FORMER, *filter(None, [options_of(module.params["template"])])]
    node = os.uname().nodename.split(".")[0]
    return resources(output, node, OTHERS), made_by_hand(output, forms, addresses), thin(output)


def running(module: AnsibleModule, names: set[str]) -> list[str]:
    """The guests whose unit has not stopped, and those in `names` whose disk is primary."""
    units = ["systemctl", "list-units", "--plain", "--no-legend", "--state=active,activating,deactivating,reloading"]
    _, output, _ = module.run_command([*units, "kc-vm@*.service"], check_rc=True)
    up = {line.split()[0][len("kc-vm@") : -len(".service")] for line in output.splitlines() if line.strip()}
    for name in names - up:
        _, role, _ = module.run_command(["drbdadm", "role", name])
        if any(line.startswith("Primary/") for line in role.splitlines()):
            up.add(name)
    return sorted(up)


def machine(module: AnsibleModule) -> dict[str, Any]:
    """The virtual hardware and processor that the node offers; empty if its KISScluster is too old to know."""
    sys.path.insert(0, module.params["lib"])
    try:
        from kisscluster.act.hardware import newest
        from kisscluster.see.kernel import processor
    except ImportError:
        return {}
    _, output, _ = module.run_command(["qemu-system-x86_64", "--version"], check_rc=True)
    kind = processor()
    return {"hardware": newest(output), "processor": str(kind or ""), "level": kind.level if kind else "plain"}


def main() -> None:
    module = AnsibleModule(
        {
            "config": {"type": "path", "default": "/etc/kisscluster/kisscluster.conf"},
            "lib": {"type": "path", "default": "/usr/share/kisscluster/lib"},
            "template": {"type": "str", "default": ""},
        },
        supports_check_mode=True,
    )
    config = module.params["config"]
    addresses = storage(module, config)
    found, by_hand, thin_volumes = resources_of(module, list(addresses.values()))
    files = glob.glob(f"{os.path.dirname(config)}/vm/*.conf")
    vms = sorted(os.path.basename(file)[: -len(".conf")] for file in files)
    module.exit_json(
        changed=False,
        storage=addresses,
        resources=found,
        by_hand=by_hand,
        thin=thin_volumes,
        vms=vms,
        definitions={vm: definition(f"{os.path.dirname(config)}/vm/{vm}.conf") for vm in vms},
        running=running(module, set(found)),
        importing=sorted(file[len(IMPORT_FILE) :] for file in glob.glob(f"{IMPORT_FILE}*")),
        missing=missing(module, config),
        machine=machine(module),
    )


if __name__ == "__main__":
    main()

#!/usr/bin/python
"""Reads the definitions, allocates ports and minors, and returns the wanted state of every guest."""

from __future__ import annotations

DOCUMENTATION = r"""
module: plan
short_description: Read the guests' definitions and allocate DRBD ports and minors (deprecated)
deprecated: Use kc-configure or the role kisscluster.pair.vms. This module knows only the features of release 0.3.
description:
  - Runs on the machine that has the definitions. Reads C(defaults.yml) and C(vm/NAME.yml), and records every guest's
    DRBD port and minors in C(numbers.yml). A number is never changed or reused, not even after its guest is removed.
options:
  folder:
    description: The folder with the definitions.
    type: path
    required: true
  seen:
    description: For each node the DRBD resources that it has, as C(kisscluster.pair.look) returns them.
    type: dict
    required: true
  machines:
    description: Each node's C(machine) from C(kisscluster.pair.look). A new guest gets what all nodes support.
    type: list
    elements: dict
    default: []
  there:
    description: The hardware and cpu of each guest that a node already has, from C(kisscluster.pair.look).
    type: dict
    default: {}
  missing:
    description: The node that is not installed yet. The other node then creates all guests, and copies their images.
    type: str
    default: ""
  pool:
    description: The volume group for a guest's disks, unless its definition names one.
    type: str
    required: true
  first_port:
    description: The lowest TCP port for DRBD.
    type: int
    required: true
  first_minor:
    description: The lowest minor of a DRBD device.
    type: int
    required: true
  refuse:
    description: Whether to fail on errors. If false, they are returned in C(mistakes), the valid guests are planned,
      and nothing is written.
    type: bool
    default: true
  only:
    description: Limits the plan to these guests. If empty, all guests are planned.
    type: list
    elements: str
    default: []
  without:
    description: Files that were refused, such as C(vm/web1.yml). These guests stay unchanged.
    type: list
    elements: str
    default: []
  numbers:
    description: The C(numbers) that an earlier call returned. If given, the module only writes C(numbers.yml).
    type: dict
author:
  - KISScluster maintainers
"""

EXAMPLES = r"""
- name: Plan
  kisscluster.pair.plan:
    folder: /etc/kisscluster/definitions
    seen: {}
    pool: vg0
    first_port: 7790
    first_minor: 10
"""

RETURN = r"""
vms:
  description: The wanted state of every guest.
  type: list
  elements: dict
  returned: always
absent:
  description: The guests to remove.
  type: list
  elements: dict
  returned: always
mistakes:
  description: The error messages, by file.
  type: dict
  returned: always
texts:
  description: The guest configurations of the definitions with errors.
  type: dict
  returned: always
asks:
  description: What the definitions with errors need on a node.
  type: dict
  returned: always
notes:
  description: Warnings about probable mistakes.
  type: list
  elements: str
  returned: always
numbers:
  description: The new content of C(numbers.yml).
  type: dict
  returned: always
defined:
  description: The guests that have a definition, and their former names.
  type: list
  elements: str
  returned: always
renamed:
  description: The old definition file of each renamed guest, by its new file.
  type: dict
  returned: always
common:
  description: The keys that each guest inherits from C(defaults.yml).
  type: dict
  returned: always
"""

import os
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.deprecated.planning import (
    Mistakes,
    at_birth,
    listed,
    sifted,
    texts,
    unlikely,
)
from ..module_utils.deprecated.typed import keys_of, yaml

HEAD = "# Written by kisscluster.pair.plan: the DRBD ports and minors of the VMs. Commit it; change nothing in it.\n"


def keys(path: str) -> tuple[Any, dict[str, str]]:
    """A file's keys, and warnings about them. Both are empty if the file does not exist."""
    try:
        with open(path, "rb") as stream:
            return keys_of(stream.read())
    except FileNotFoundError:
        return {}, {}
    except (OSError, ValueError) as error:
        raise Mistakes([f"{path}: {error}"]) from None


def read(path: str) -> Any:
    return keys(path)[0]


class Folder:
    """The readable definitions, and the errors of the other files."""

    def __init__(self, folder: str, pool: str) -> None:
        self.folder = folder
        self.mistakes: dict[str, list[str]] = {}
        common, unsure = self.keys("defaults.yml")
        try:
            found = [name for name in sorted(os.listdir(f"{folder}/vm")) if name[0] != "."]
        except OSError:
            raise Mistakes([f"{folder}/vm: not found: expected a folder with a file NAME.yml for each guest"]) from None
        for name in found:
            if name.lower().endswith((".yaml", ".yml", ".conf", ".yml.txt")) and not name.endswith(".yml"):
                self.mistakes[f"vm/{name}"] = [f"vm/{name}: expected a name that ends with .yml"]
        beside = [name for name in sorted(os.listdir(folder)) if name.lower().endswith((".yaml", ".yml"))]
        # without this warning, the defaults or a whole guest would be ignored silently
        self.notes = [f"{name} is ignored: a guest belongs in vm/NAME.yml, and common settings in defaults.yml"
                      for name in beside if name not in ("defaults.yml", "numbers.yml")]
        names = [name[: -len(".yml")] for name in found if name.endswith(".yml")]
        own = {name: self.keys(f"vm/{name}.yml") for name in names}
        self.names = names
        self.vms = {name: {"pool": pool, **common, **values} for name, (values, _) in own.items()
                    if f"vm/{name}.yml" not in self.mistakes}
        # the keys that each guest inherits from defaults.yml
        self.common = {name: [key for key in common if key not in own[name][0]] for name in self.vms}
        self.doubts = {name: {**unlikely(values), **{key: unsure[key] for key in self.common[name] if key in unsure},
                              **own[name][1]} for name, values in self.vms.items()}

    def keys(self, file: str) -> tuple[Any, dict[str, str]]:
        try:
            return keys(f"{self.folder}/{file}")
        except Mistakes as mistakes:
            self.mistakes[file] = [str(mistakes).removeprefix(f"{self.folder}/")]
            return {}, {}


def placed(given: dict[str, Any], vm: dict[str, Any]) -> dict[str, Any]:
    """`node` does the work of the guest's home node. `exists`: a node has the guest, so no image is needed any more."""
    node = next(iter(given["seen"])) if given["missing"] and vm["node"] == given["missing"] else vm["node"]
    return {**vm, "node": node, "exists": vm["name"] in given["there"]}


def sift(given: dict[str, Any], found: Folder, before: dict[str, Any]) -> dict[str, Any]:
    """The module's result: the plan for the valid definitions, and the errors of the others."""
    files = {f"vm/{name}.yml": name for name in given["only"] or found.names}
    asked = {file: name for file, name in files.items() if file not in given["without"]}
    here = {name: found.vms[name] for name in asked.values() if name in found.vms}
    others = {name: found.vms.get(name, {}) for name in found.names if name not in here}
    seen = {**given["seen"], given["missing"]: {}} if given["missing"] else given["seen"]  # nothing waits for it
    plan, wrong = sifted(here, before, seen, given["first_port"], given["first_minor"],
                         at_birth(given["machines"]), given["there"], others)
    unread = {file: lines for file, lines in found.mistakes.items()
              if file in asked or not file.startswith("vm/") or not given["only"]}
    none = {file: [f"{file}: not found: expected the definition of {name}"]
            for file, name in asked.items() if name not in found.names}
    was = {name: str(values["was"]) for name, values in found.vms.items() if values.get("was")}
    return {
        "vms": [{**placed(given, vm), "file": f"vm/{vm['name']}.yml", "doubts": found.doubts[vm["name"]]}
                for vm in plan.vms],
        "absent": [{**vm, "file": f"vm/{vm['name']}.yml", "doubts": found.doubts[vm["name"]]} for vm in plan.absent],
        "mistakes": {**unread, **none, **wrong}, "notes": [*found.notes, *plan.notes], "numbers": plan.numbers,
        "texts": texts({name: values for name, values in here.items() if f"vm/{name}.yml" in wrong}),
        "asks": {name: {"bridge": listed(here[name].get("bridge"))} for name in here if f"vm/{name}.yml" in wrong},
        "common": found.common, "defined": sorted({*found.names, *was.values()}),
        "renamed": {f"vm/{name}.yml": f"vm/{old}.yml" for name, old in was.items() if old not in found.names},
    }


def main() -> None:
    """Plan, and save the allocated numbers."""
    module = AnsibleModule(
        {
            "folder": {"type": "path", "required": True},
            "seen": {"type": "dict", "required": True},
            "machines": {"type": "list", "elements": "dict", "default": []},
            "there": {"type": "dict", "default": {}},
            "missing": {"type": "str", "default": ""},
            "pool": {"type": "str", "required": True},
            "first_port": {"type": "int", "required": True},
            "first_minor": {"type": "int", "required": True},
            "refuse": {"type": "bool", "default": True},
            "only": {"type": "list", "elements": "str", "default": []},
            "without": {"type": "list", "elements": "str", "default": []},
            "numbers": {"type": "dict"},
        },
        supports_check_mode=True,
    )
    given = module.params
    if yaml is None:
        module.fail_json("python3-yaml is missing where Ansible runs")
    file = f"{given['folder']}/numbers.yml"
    try:
        before, out = read(file), {"numbers": given["numbers"]}
        if given["numbers"] is None:
            out = sift(given, Folder(given["folder"], given["pool"]), before)
    except Mistakes as mistakes:
        module.fail_json(str(mistakes))
    if not given["refuse"]:
        module.exit_json(changed=False, **out)
    if lines := [line for lines in out.get("mistakes", {}).values() for line in lines]:
        module.fail_json("\n".join(lines))
    changed = out["numbers"] != before
    shown = [HEAD + yaml.safe_dump(numbers) if numbers else "" for numbers in (before, out["numbers"])]
    if changed and not module.check_mode:
        write(file, shown[1])
    diff = {"before": shown[0], "after": shown[1], "before_header": file, "after_header": file}
    module.exit_json(changed=changed, diff=diff if changed else {}, **out)


def write(file: str, text: str) -> None:
    """Write atomically: a lost number could be allocated twice."""
    with open(f"{file}.new", "w", encoding="utf-8") as stream:
        stream.write(text)
        stream.flush()
        os.fsync(stream.fileno())
    os.rename(f"{file}.new", file)


if __name__ == "__main__":
    main()

#!/usr/bin/python
"""The settings in a node's kisscluster.conf, which an installation keeps."""

from __future__ import annotations

DOCUMENTATION = r"""
module: settings
short_description: Read the settings of a node
description:
  - Reads kisscluster.conf of any release, and changes nothing. A node without the file has no settings.
  - Fails for a line that it cannot read, because that line would be lost when the file is written again.
options:
  path:
    description: The file.
    type: path
    required: true
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Read the node's current settings
  kisscluster.pair.settings:
    path: /etc/kisscluster/kisscluster.conf
  register: kisscluster_read
"""

RETURN = r"""
settings:
  description: The keys above [nodes], each with a string or a list of strings.
  type: dict
  returned: success
fences:
  description: The fence command of each node that has one, as it is written, with its quotes.
  type: dict
  returned: success
power_ons:
  description: The same for the key power_on.
  type: dict
  returned: success
modified:
  description: When the file was last changed, in seconds since 1970; 0 if there is none.
  type: float
  returned: success
"""

import os
import re
from typing import Any

from ansible.module_utils.basic import AnsibleModule

# A comment, a section, a key with its value, or anything else. A value in triple quotes may have several lines.
LINE = re.compile(
    r"""^[ \t]*(?:\#.*|\[+[ \t"']*(?P<section>[^\]"'\s]+).*"""
    r"""|["']?(?P<key>\w+)["']?[ \t]*=[ \t]*(?P<value>(?s:'''.*?'''|\"\"\".*?\"\"\")|.*).*|(?P<other>\S.*))""",
    re.M,
)
EMPTY = re.compile(r"""(""|''|"{6}|'{6})?\s*(#.*)?""")


def read(text: str) -> dict[str, Any]:
    """Raises ValueError for a line that would be lost."""
    settings: dict[str, Any] = {}
    commands: dict[str, dict[str, str]] = {"fence": {}, "power_on": {}}
    section = ""
    for line in LINE.finditer(text):
        key, where = line["key"], "line " + str(text.count("\n", 0, line.start()) + 1)
        section = line["section"] or section
        if line["other"]:  # not quoted: it may be a fence command with a password
            raise ValueError(f"{where}: expected `key = value`")
        if key in settings and not section:
            raise ValueError(f"{where}: key {key}: expected it only once")
        if key and not section:
            settings[key] = parsed(line["value"], f"{where}: key {key}")
        elif key in commands and not EMPTY.fullmatch(line["value"]):
            commands[key][section] = line["value"].rstrip()
        elif key not in (None, "production", "storage", *commands):
            known = "production, storage, fence or power_on"
            raise ValueError(f"{where}: key {key}: expected {known}; others belong above [nodes]")
    return {"settings": settings, "fences": commands["fence"], "power_ons": commands["power_on"]}


def parsed(value: str, where: str) -> Any:
    """The value without quotes and comment, as the package reads it."""
    from configobj import ConfigObj, ConfigObjError  # a bare machine has neither configobj nor the file

    try:
        return ConfigObj(f"key = {value}".split("\n"), interpolation=False)["key"]
    except ConfigObjError:
        raise ValueError(f"{where}, value {value!r}: expected quotes in pairs, and commas between values") from None


def main() -> None:
    module = AnsibleModule(argument_spec={"path": {"type": "path", "required": True}}, supports_check_mode=True)
    path = module.params["path"]
    try:
        with open(path, encoding="utf-8-sig", errors="replace") as stream:
            found = {**read(stream.read()), "modified": os.fstat(stream.fileno()).st_mtime}
    except FileNotFoundError:
        found = {**read(""), "modified": 0}
    except (OSError, ValueError) as error:
        module.fail_json(msg=f"{path}: {error}. Correct the file, or remove it to have it written again.")
    module.exit_json(changed=False, **found)


if __name__ == "__main__":
    main()

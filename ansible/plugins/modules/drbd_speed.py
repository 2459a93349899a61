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

import os
import re
from pathlib import Path
from typing import NamedTuple

from ansible.module_utils.basic import AnsibleModule

DRBDADM = "/lib/drbd/drbdadm-84"  # the tool of DRBD 8.4, whatever module is loaded
TOKEN = re.compile(r'#.*|"(?:\\.|[^"\\])*"|[{};]|[^\s{};"#]+')
EXTENTS = 6433  # the most that meta-data of the usual size hold
DEFAULT_RATE = 100  # MiB/s: DRBD's c-max-rate
MIB_PER_UNIT = {"": 1 / 1024, "k": 1 / 1024, "m": 1, "g": 1024}


class Common(NamedTuple):
    options: dict[str, str]  # of all its subsections: DRBD also accepts some in `syncer`
    bodies: dict[str, int]  # where `common`, `common disk` and so on begin, behind their brace


def read_common(text: str) -> Common:
    common, path, words = Common({}, {}), list[str](), list[str]()
    for token in TOKEN.finditer(text):
        if token[0] == "{":
            path.append(" ".join(words))
            common.bodies.setdefault(" ".join(path), token.end())
        elif token[0] == "}":
            path = path[:-1]
        elif token[0] == ";" and words and path[:1] == ["common"]:
            common.options[words[0]] = " ".join(words[1:])
        if token[0] in ("{", "}", ";"):
            words = []
        elif not token[0].startswith("#"):
            words.append(token[0].strip('"'))
    return common


def buffers(max_rate: str) -> int:
    """The pages that let a resync reach c-max-rate. The template of the role `kisscluster` has the same rule.

    Ten times a second DRBD requests at most half of max-buffers, so each MiB/s needs 52 pages. The upper limit is
    128 MiB for each disk.
    """
    rate = re.fullmatch(r"(\d+)([kmg]?)", max_rate.lower())
    mib = int(rate[1]) * MIB_PER_UNIT[rate[2]] if rate else DEFAULT_RATE
    return min(max(int(mib * 64), 2048), 32768)


def with_speed(text: str) -> str:
    """`text` must have a section `common`."""
    found = read_common(text).options
    wanted = [("net", "max-buffers", buffers(found.get("c-max-rate", ""))), ("disk", "al-extents", EXTENTS)]
    for section, option, value in wanted:
        if option in found:
            continue
        bodies = read_common(text).bodies
        if f"common {section}" in bodies:
            place, added = bodies[f"common {section}"], f" {option} {value};"
        else:
            place, added = bodies["common"], f" {section} {{ {option} {value}; }}"
        text = text[:place] + added + text[place:]
    return text


def write(module: AnsibleModule, file: Path, text: str) -> None:
    """One error in this file would stop every call of drbdadm, so drbdadm reads the new text first."""
    draft = file.with_name(f".{file.name}.new")
    module.add_cleanup_file(str(draft))
    draft.unlink(missing_ok=True)  # an older one may be public
    draft.touch(0o600)  # the file may hold DRBD's secret; atomic_move restores its mode
    with draft.open("wb") as stream:
        stream.write(text.encode("latin-1"))
        stream.flush()
        os.fsync(stream.fileno())
    status, _, errors = module.run_command([DRBDADM, "-c", str(draft), "dump"])
    if status:
        if secret := read_common(text).options.get("shared-secret"):
            errors = errors.replace(secret, "...")
        module.fail_json(msg=f"{file} is unchanged, because drbdadm refuses it with the new options: {errors.strip()}")
    module.atomic_move(str(draft), str(file))


def main() -> None:
    module = AnsibleModule(argument_spec={"path": {"type": "path", "required": True}}, supports_check_mode=True)
    file = Path(module.params["path"]).resolve()
    try:
        before = file.read_bytes().decode("latin-1") if file.exists() else ""  # keeps comments of any encoding
        common = read_common(before)
        kept = {key.replace("-", "_"): common.options.get(key, "") for key in ("al-extents", "csums-alg")}
        if "common" not in common.bodies:
            module.exit_json(changed=False, skipped_because=f"{file} has no section common", **kept)
        after = with_speed(before)
        if after != before and not module.check_mode:
            write(module, file, after)
    except OSError as error:
        module.fail_json(msg=f"{file}: {error}")
    module.exit_json(changed=after != before, skipped_because="", **kept)


if __name__ == "__main__":
    main()

#!/usr/bin/python
"""Make LVM reject DRBD's devices. LVM obeys only one global_filter, so an existing one gets our rules."""

from __future__ import annotations

DOCUMENTATION = r"""
module: lvm_filter
short_description: Keep LVM out of the guests' disks (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Puts rules for DRBD's devices at the start of the node's own global_filter, or else writes one to lvmlocal.conf.
  - Removes a filter for DRBD alone that hides the node's own. If LVM would then miss a physical volume, it only warns.
options:
  path:
    description: The folder with lvm.conf and lvmlocal.conf.
    type: path
    required: true
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Keep LVM out of the guests' disks
  kisscluster.pair.lvm_filter:
    path: /etc/lvm
"""

import os
import re
import shutil
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.whole_file import replace

Files = dict[str, str]  # the text by name
MAIN, LOCAL = "lvm.conf", "lvmlocal.conf"
# LVM uses a device if any of its names is accepted. So beside an accept rule, each name must be rejected.
BY_NAME, BY_NUMBER = '"r|^/dev/drbd|"', '"r|^/dev/block/147:|"'
BLOCK = f"""\
# BEGIN kisscluster
# what is on DRBD belongs to the guests; a scan would hold it open
devices {{
    global_filter = [ {BY_NAME} ]
}}
# END kisscluster
"""
STRING, COMMENT = r""""(?:[^"\\]|\\.)*"|'[^']*'""", r"#.*$"
VALUE = rf"\[(?:{STRING}|{COMMENT}|[\s,])*\]|{STRING}"
TOKEN = re.compile(rf"{COMMENT}|{STRING}|(?P<key>(?:devices/)?\bglobal_filter\s*=\s*)(?P<value>{VALUE})", re.M)


def rules(token: re.Match[str]) -> list[str]:
    """With their quotes. A token that is no filter has none."""
    return [rule for rule in re.findall(rf"{COMMENT}|({STRING})", token["value"] or "", re.M) if rule]


def with_our_rules(token: re.Match[str]) -> str:
    found = rules(token)
    if not found or found[:2] == [BY_NAME, BY_NUMBER]:
        return token[0]
    if found == [BY_NAME]:
        return ""
    rest = token["value"][1:] if token["value"].startswith("[") else f" {token['value']} ]"
    return f"{token['key']}[ {BY_NAME}, {BY_NUMBER},{rest}"


def wanted(files: Files) -> Files:
    filters = [found for text in files.values() for found in map(rules, TOKEN.finditer(text)) if found]
    if not filters:
        return files | {LOCAL: "\n".join(filter(None, [files[LOCAL].removesuffix("\n"), BLOCK]))}
    if all(found == [BY_NAME] for found in filters):
        return files
    return {name: TOKEN.sub(with_our_rules, text.replace(BLOCK, "")) for name, text in files.items()}


def physical_volumes(module: AnsibleModule, folder: Path, files: Files) -> dict[str, str]:
    """The devices that LVM would use with these files, by UUID."""
    with tempfile.TemporaryDirectory() as trial:
        shutil.copytree(folder, trial, ignore=shutil.ignore_patterns("archive", "backup"), dirs_exist_ok=True)
        for name, text in files.items():
            Path(trial, name).write_bytes(os.fsencode(text))
        command = ["pvs", "--readonly", "--noheadings", "--options", "pv_uuid,pv_name"]
        _, output, _ = module.run_command(command, check_rc=True, environ_update={"LVM_SYSTEM_DIR": trial})
    return dict(re.findall(r"(\S+) +(/dev/(?!drbd)\S+)", output))


def apply(module: AnsibleModule, folder: Path) -> list[dict[str, str]]:
    """Returns the changes, in the form of --diff."""
    paths = {name: (folder / name).resolve() for name in (MAIN, LOCAL)}  # a run that ends between them leaves a filter
    old = {name: os.fsdecode(path.read_bytes()) if path.exists() else "" for name, path in paths.items()}
    new = wanted(old)
    if new != old and any(BY_NAME in text for text in old.values()):
        before, after = (physical_volumes(module, folder, files) for files in (old, new))
        if lost := sorted(device for uuid, device in before.items() if uuid not in after):
            module.warn(f"Your global_filter in {folder} stays hidden by the one for DRBD, because it rejects"
                        f" {', '.join(lost)}, which LVM uses now. Correct your filter, and run the playbook again.")
            return []
    changed = [name for name in paths if new[name] != old[name]]
    if not module.check_mode:
        for name in changed:
            replace(module, paths[name], os.fsencode(new[name]))
    return [{"after_header": str(paths[name]), "before": shown(old[name]), "after": shown(new[name])}
            for name in changed]


def shown(text: str) -> str:
    """Ansible refuses a result that is not UTF-8."""
    return os.fsencode(text).decode(errors="replace")


def main() -> None:
    module = AnsibleModule(argument_spec={"path": {"type": "path", "required": True}}, supports_check_mode=True)
    try:
        changes = apply(module, Path(module.params["path"]))
    except OSError as error:
        module.fail_json(msg=f"{module.params['path']}: {error}")
    module.exit_json(changed=bool(changes), diff=changes)


if __name__ == "__main__":
    main()

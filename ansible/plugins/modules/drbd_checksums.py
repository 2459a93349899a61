#!/usr/bin/python
"""Find out whether checksums would shorten this node's resyncs, or turn them on or off."""

from __future__ import annotations

DOCUMENTATION = r"""
module: drbd_checksums
short_description: Turn the checksums of DRBD's resyncs on or off (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Changes csums-alg in /etc/drbd.d/global_common.conf, and in the kernel.
options:
  enabled:
    description: Whether resyncs use checksums. Without it, the module only reports.
    type: bool
  volume_group:
    description: The volume group for the guests' disks.
    type: str
    default: vg0
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Turn on checksums for resyncs
  kisscluster.pair.drbd_checksums:
    enabled: true
"""

RETURN = r"""
enabled:
  description: The common options have the checksums.
  type: bool
  returned: without the option enabled
faster:
  description: Checksums suit this node's link, processor and disks.
  type: bool
  returned: without the option enabled
ssds:
  description: This node has the guests' disks on SSDs.
  type: bool
  returned: without the option enabled
obstacle:
  description: Why the setting must not change now, or empty.
  type: str
  returned: without the option enabled
"""

import re
import sys
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.drbd_common import mib_per_second
from ..module_utils.drbd_config import options

LIBRARY = "/usr/share/kisscluster/lib"
FILE = "/etc/drbd.d/global_common.conf"
KEY, ALGORITHM = "common net csums-alg", "sha256"
# One processor hashes all disks of a guest. These are the fastest links that it outruns, in MiB/s: 1 and 5 Gbit/s.
LINK_LIMIT, LINK_LIMIT_WITH_SHA = 125, 625


def is_faster(max_rate: str, cpuinfo: str, ssds: bool) -> bool:
    """`max_rate` is the link's speed. A hard disk would have to read each changed block, and then write it."""
    rate = mib_per_second(max_rate)
    limit = LINK_LIMIT_WITH_SHA if "sha_ni" in cpuinfo.split() else LINK_LIMIT
    return rate is not None and rate <= limit and ssds


def obstacle(settings: dict[str, str], common_file: dict[str, str], proc_drbd: str) -> str:
    """`settings`: the options in all of DRBD's files."""
    if not settings:
        return "drbdadm dump fails"
    if not any(key.startswith("common ") for key in common_file):
        return f"{FILE} has no common options"
    if any(key.endswith(" csums-alg") and (key, value) != (KEY, ALGORITHM) for key, value in settings.items()):
        return "DRBD's files have a csums-alg of your own"
    if len({host for key in settings for host in re.findall(r"^resource \S+ on (\S+)", key)}) > 2:
        return "DRBD also mirrors to a third machine"
    if re.search(r"cs:\w*(Sync|BitMap)|Primary/Primary", proc_drbd):
        return "a resync or migration is running: run the playbook again afterwards"
    return ""


def output(module: AnsibleModule, program: str, *words: str) -> str:
    """Empty if the program is not installed."""
    path = module.get_bin_path(program)
    return str(module.run_command([path, *words])[1]) if path else ""


def has_ssds(module: AnsibleModule) -> bool:
    """After a disk's replacement, DRBD's files name volumes that do not exist yet."""
    disks = [disk for disk in output(module, "drbdadm", "sh-ll-dev", "all").split() if Path(disk).exists()]
    disks = disks or output(module, "vgs", "--noheadings", "-o", "pv_name", module.params["volume_group"]).split()
    rotational = output(module, "lsblk", "--nodeps", "--noheadings", "-o", "ROTA", *disks).split() if disks else []
    return set(rotational) == {"0"}


def report(module: AnsibleModule) -> dict[str, object]:
    from kisscluster.cluster.observe.kernel import proc_drbd, text_of

    settings, ssds = options(output(module, "drbdadm", "dump")), has_ssds(module)
    return {
        "enabled": settings.get(KEY) == ALGORITHM,
        "faster": is_faster(settings.get("common disk c-max-rate", ""), Path("/proc/cpuinfo").read_text(), ssds),
        "ssds": ssds,
        "obstacle": obstacle(settings, options(text_of(FILE)), text_of(proc_drbd())),
    }


def apply(module: AnsibleModule, enabled: bool) -> None:
    """This fails for a resource that is down or StandAlone, which reads the file when it connects."""
    for name in output(module, "drbdadm", "sh-resources").split():
        output(module, "drbdadm", "net-options", f"--csums-alg={ALGORITHM if enabled else ''}", name)


def main() -> None:
    arguments = {"enabled": {"type": "bool"}, "volume_group": {"type": "str", "default": "vg0"}}
    module = AnsibleModule(argument_spec=arguments, supports_check_mode=True)
    sys.path.insert(0, LIBRARY)
    try:
        from kisscluster.cluster.act.resync_checksums import switch
    except ImportError:
        if not module.check_mode:
            raise
        reason = "a dry run does not install the package"
        module.exit_json(changed=False, enabled=False, faster=False, ssds=has_ssds(module), obstacle=reason)
    enabled = module.params["enabled"]
    if enabled is None:
        module.exit_json(changed=False, **report(module))
    try:
        changed = switch(enabled, module.check_mode)
    except OSError as error:
        module.fail_json(msg=f"{error.filename}: {error.strerror}")
    if changed and not module.check_mode:
        apply(module, enabled)
    module.exit_json(changed=changed)


if __name__ == "__main__":
    main()

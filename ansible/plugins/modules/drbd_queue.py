#!/usr/bin/python
"""Choose how much resync data DRBD keeps in transit. See docs/drbd.md, "The resync's queue"."""

from __future__ import annotations

DOCUMENTATION = r"""
module: drbd_queue
short_description: Adapt the queue of DRBD's resyncs to the disks (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Changes c-fill-target, c-plan-ahead and resync-rate in /etc/drbd.d/global_common.conf, and in the kernel.
options:
  ssds:
    description: Both nodes have the guests' disks on SSDs.
    type: bool
    required: true
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Shorten the queue of resyncs
  kisscluster.pair.drbd_queue:
    ssds: true
"""

RETURN = r"""
ours:
  description: The options are as the playbooks have set them. Otherwise they stay.
  type: bool
  returned: success
choice:
  description: Which queue suits, and why, for people.
  type: str
  returned: success
outdated:
  description: They are ours, and did not suit the disks and the link.
  type: bool
  returned: success
"""

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.drbd_common import GIGABIT, max_rate, read, write
from ..module_utils.drbd_config import common_options, with_option

FILE = "/etc/drbd.d/global_common.conf"
# A guest's write waits behind its disk's resync data. But a hard disk needs a long queue, or it mostly seeks.
LONG = {"c-fill-target": "1M"}
SHORT = {"c-fill-target": "160k", "c-plan-ahead": "2", "resync-rate": "30M"}
NAMES = (*SHORT, "rate")  # the last is the old name of resync-rate
# All of `adjust` could disturb a migration, and `drbdadm disk-options` does not apply the file's values.
APPLY = "drbdadm --dry-run adjust all | grep '^drbdsetup[^ ]* disk-options ' | PATH=$PATH:/lib/drbd sh"


def is_ours(text: str) -> bool:
    return {name: value for name, value in common_options(text).items() if name in NAMES} in (LONG, SHORT)


def with_queue(text: str, ssds: bool) -> str:
    """The short queue is not measured on faster links."""
    wanted = SHORT if ssds and max_rate(text) <= GIGABIT else LONG
    if is_ours(text):
        for name in SHORT:
            text = with_option(text, f"disk {name}", wanted.get(name))
    return text


def choice(text: str, ssds: bool) -> str:
    if not ssds:
        return "the long queue: not all disks of the guests are SSDs"
    if max_rate(text) > GIGABIT:
        return "the long queue: the storage link is faster than 1 Gbit/s"
    return "the short queue: the disks are SSDs, and the storage link has at most 1 Gbit/s"


def main() -> None:
    module = AnsibleModule(argument_spec={"ssds": {"type": "bool", "required": True}}, supports_check_mode=True)
    file = Path(FILE).resolve()
    try:
        before = read(file)
        after = with_queue(before, module.params["ssds"])
        if after != before and not module.check_mode:
            write(module, file, after)
            module.run_command(["sh", "-c", APPLY])  # kc-doctor reports what is left
    except OSError as error:
        module.fail_json(msg=f"{file}: {error}")
    module.exit_json(changed=after != before, outdated=after != before, ours=is_ours(before),
                     choice=choice(after, module.params["ssds"]))


if __name__ == "__main__":
    main()

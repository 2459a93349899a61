"""The oldest release that these playbooks work with. A mixed pair spans one release, so a running pair skips none."""

from __future__ import annotations

from ansible.module_utils.basic import AnsibleModule

OLDEST = "0.10"


def installed(module: AnsibleModule) -> str:
    """The version of the package. Empty if the node has at most its configuration files."""
    query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", "kisscluster"]
    status, _, version = str(module.run_command(query)[1]).partition(" ")
    return "" if status == "config-files" else version


def refusal(module: AnsibleModule, node: str, version: str) -> list[str]:
    """The lines of the message. Empty if the version is new enough, or empty itself."""
    if module.run_command(["dpkg", "--compare-versions", version, "lt-nl", OLDEST], expand_user_and_vars=False)[0]:
        return []
    return [
        f"{node} has KISScluster {version}, and these playbooks need {OLDEST} or later.",
        f"Install {OLDEST} on both nodes first: use apt install kisscluster={OLDEST}, or the playbook upgrade of the"
        f" collection {OLDEST}. That stops no guest.",
        "Or stop all guests and kisscluster.target on both nodes, upgrade both, and reboot."
        " For that upgrade, use apt, or the playbook install with kisscluster_deb.",
    ]

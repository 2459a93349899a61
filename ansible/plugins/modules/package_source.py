#!/usr/bin/python
"""Add KISScluster's apt repository to a node, and report which versions of the package the node has and can get."""

from __future__ import annotations

DOCUMENTATION = r"""
module: package_source
short_description: Add KISScluster's apt repository, and report the versions of the package (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
  - Tries the repository and its key in a temporary folder first, so a wrong value never replaces a source that works.
  - Fails if the repository does not answer, also if it was added by hand. apt itself would use its old list.
options:
  url:
    description: The repository. If empty, the node's sources stay as they are.
    type: str
    default: ""
  key:
    description: The text of the repository's public key.
    type: str
    default: ""
  update:
    description: Whether to update the list of the repository.
    type: bool
    default: true
author: KISScluster maintainers
"""

EXAMPLES = r"""
- name: Add the repository
  kisscluster.pair.package_source:
    url: http://apt.example.org/kisscluster
    key: "{{ lookup('ansible.builtin.file', 'kisscluster.asc') }}"
"""

RETURN = r"""
installed:
  description: The installed version, or empty.
  type: str
  returned: success
candidate:
  description: The version that apt would choose without a hold, or empty.
  type: str
  returned: success
offered:
  description: The versions that apt can download.
  type: list
  returned: success
held:
  description: Whether apt-mark holds the package.
  type: bool
  returned: success
"""

import re
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from ansible.module_utils.basic import AnsibleModule

SOURCE = Path("/etc/apt/sources.list.d/kisscluster.sources")
KEY = Path("/etc/apt/keyrings/kisscluster.asc")
LOCK_TRIES = 30  # apt-daily.service may be updating the lists


def source_text(url: str, key: Path) -> str:
    return f"Types: deb\nURIs: {url}\nSuites: /\nSigned-By: {key}\n"


def mistake(url: str, key: str) -> str:
    if not re.fullmatch(r"[a-z+]+:/\S+", url):
        return f"kisscluster_repository is '{url}': expected a URL such as http://apt.example.org/kisscluster"
    if not key.startswith("-----BEGIN PGP PUBLIC KEY BLOCK-----") or "PRIVATE KEY" in key:
        return "kisscluster_repository_key: expected the path of the repository's public key, kisscluster.asc"
    return ""


def only(source: Path) -> list[str]:
    """The options that limit apt to one source, and keep its lists of the others."""
    return [f"-oDir::Etc::SourceList={source}", "-oDir::Etc::SourceParts=-", "-oAPT::Get::List-Cleanup=false",
            "-oDir::Cache::pkgcache=", "-oDir::Cache::srcpkgcache="]


def run(module: AnsibleModule, command: list[str], failure: str) -> str:
    for _ in range(LOCK_TRIES):
        status, output, errors = module.run_command(command, environ_update={"LC_ALL": "C", "LANGUAGE": "C"})
        if "Could not get lock" not in errors:
            break
        time.sleep(2)
    if status:
        module.fail_json(msg=f"{failure}: {' '.join(errors.split())}")
    return str(output)


def update(module: AnsibleModule, options: list[str], failure: str) -> None:
    run(module, ["apt-get", *options, "--error-on=any", "update"], failure)


def versions(module: AnsibleModule, options: list[str]) -> dict[str, object]:
    failure = "apt cannot list the versions of kisscluster"
    policy = run(module, ["apt-cache", *options, "policy", "kisscluster"], failure)
    table = run(module, ["apt-cache", *options, "madison", "kisscluster"], failure)
    found = dict(re.findall(r"^ +(Installed|Candidate): (\d\S*)$", policy, re.M))
    return {
        "installed": found.get("Installed", ""),
        "candidate": found.get("Candidate", ""),
        "offered": re.findall(r"^ *kisscluster \| +(\S+) \|.* Packages$", table, re.M),
        "held": "kisscluster" in run(module, ["apt-mark", "showhold"], failure).split(),
    }


def try_source(module: AnsibleModule, url: str, key: str) -> dict[str, object]:
    """Return the versions that the node would see with this repository. Nothing on the node changes."""
    with TemporaryDirectory() as name:
        folder = Path(name)
        key_file, source, lists = folder / KEY.name, folder / SOURCE.name, folder / "lists"
        key_file.write_text(key)
        source.write_text(source_text(url, key_file))
        lists.mkdir()
        for path in (folder, key_file, lists):
            path.chmod(0o755)  # apt downloads and verifies as the user _apt
        options = [*only(source), f"-oDir::State::Lists={lists}"]
        update(module, options, f"kisscluster_repository {url} does not answer, or is not signed with"
                                " kisscluster_repository_key. The node's package sources are unchanged")
        return versions(module, options)


def write(module: AnsibleModule, file: Path, text: str) -> None:
    draft = Path(module.tmpdir) / file.name
    draft.write_text(text)
    file.parent.mkdir(exist_ok=True)
    module.atomic_move(str(draft), str(file))
    file.chmod(0o644)


def main() -> None:
    arguments = {
        "url": {"type": "str", "default": ""},
        "key": {"type": "str", "default": "", "no_log": True},  # it may be a secret key by mistake
        "update": {"type": "bool", "default": True},
    }
    module = AnsibleModule(argument_spec=arguments, supports_check_mode=True)
    url, key = module.params["url"].strip(), module.params["key"].strip() + "\n"
    changes: dict[Path, str] = {}
    try:
        if url:
            if message := mistake(url, key):
                module.fail_json(msg=message)
            tried = try_source(module, url, key)
            wanted = {KEY: key, SOURCE: source_text(url, KEY)}
            changes = {file: text for file, text in wanted.items()
                       if not file.exists() or file.read_bytes() != text.encode()}
            if module.check_mode:
                module.exit_json(changed=bool(changes), **tried)
        for file, text in changes.items():
            write(module, file, text)
        if module.params["update"] and SOURCE.exists() and not module.check_mode:
            update(module, only(SOURCE), f"The repository in {SOURCE} does not answer, or apt refuses it")
    except OSError as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=bool(changes), **versions(module, []))


if __name__ == "__main__":
    main()

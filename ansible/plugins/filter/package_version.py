"""Choose one version of the package for both nodes, from what the module package_source has found on each."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypedDict

# ansible-galaxy installs a collection with a manifest in place of its galaxy.yml
DESCRIPTIONS = [Path(__file__).parents[2] / name for name in ("galaxy.yml", "MANIFEST.json")]
RELEASE = re.findall(r'\bversion"?: "?(\d+\.\d+)', next(filter(Path.exists, DESCRIPTIONS)).read_text())[0]
Nodes = Mapping[str, Mapping[str, Any]]


class Choice(TypedDict):
    version: str  # empty after a refusal, and if each node keeps what it has
    refusal: str
    note: str


def release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:2]]


def refuse(reason: str) -> Choice:
    return Choice(version="", refusal=reason, note="")


def choose(version: str, note: str) -> Choice:
    """Older playbooks work with a newer package, so that is no reason to refuse."""
    if release(version) > release(RELEASE):
        note += (f" These playbooks are of {RELEASE}, and lack any step that {version} adds."
                 " Upgrade the collection, and run the playbook again.")
    return Choice(version=version, refusal="", note=note)


def listed(versions: Mapping[str, str]) -> str:
    return ", ".join(f"{version or 'none'} on {node}" for node, version in versions.items())


def unlike(versions: Mapping[str, str]) -> Choice:
    return refuse(f"The nodes would get different versions of kisscluster: {listed(versions)}."
                  " Compare the output of apt-cache policy kisscluster on both.")


def version_to_install(nodes: Nodes) -> Choice:
    """An installation upgrades nothing, and a new node gets its peer's version."""
    installed = [facts["installed"] for facts in nodes.values() if facts["installed"]]
    bare = [node for node, facts in nodes.items() if not facts["installed"]]
    if not bare:
        return Choice(version="", refusal="", note="")
    for node in bare:
        if not nodes[node]["candidate"]:
            return refuse(f"No package source of {node} has kisscluster."
                          " Set kisscluster_repository or kisscluster_deb.")
        if nodes[node]["held"]:
            return refuse(f"kisscluster is on hold on {node}. Run there: apt-mark unhold kisscluster")
        if installed and installed[0] not in nodes[node]["offered"]:
            return refuse(f"{node} needs its peer's kisscluster {installed[0]}, but its package sources have only"
                          f" {', '.join(nodes[node]['offered'])}. Add that version to the repository, or upgrade the"
                          " peer with apt.")
    versions = {node: installed[0] if installed else facts["candidate"] for node, facts in nodes.items()}
    if len(set(versions.values())) > 1:
        return unlike(versions)
    version = versions[bare[0]]
    return choose(version, f"kisscluster {version} will be installed on {' and '.join(bare)}.")


def version_to_upgrade_to(nodes: Nodes) -> Choice:
    """What apt would choose, if that is the same on all nodes or changes none. A hold is respected."""
    held = [node for node, facts in nodes.items() if facts["held"]]
    before = {node: facts["installed"] for node, facts in nodes.items()}
    after = before | {node: facts["candidate"] for node, facts in nodes.items()
                      if facts["candidate"] and not facts["held"]}
    if len(set(after.values())) > 1:
        if before == after:
            return Choice(version="", refusal="", note=f"kisscluster stays at different versions: {listed(before)}.")
        if held:
            return refuse(f"kisscluster is on hold on {' and '.join(held)}, so the nodes would get different versions:"
                          f" {listed(after)}. Run there: apt-mark unhold kisscluster")
        return unlike(after)
    (version,) = set(after.values())
    if before != after:
        return choose(version, f"kisscluster will be upgraded to {version}, from {listed(before)}.")
    reason = f"it is on hold on {' and '.join(held)}" if held else "the package sources have nothing newer"
    return choose(version, f"kisscluster stays at {version}: {reason}.")


class FilterModule:
    def filters(self) -> dict[str, Callable[[Nodes], Choice]]:
        return {"version_to_install": version_to_install, "version_to_upgrade_to": version_to_upgrade_to}

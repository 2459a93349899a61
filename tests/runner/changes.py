"""Which parts of `make worlds` the changes since the last release concern. In doubt, a part runs."""

from __future__ import annotations

import re
from collections.abc import Iterable

from tests.lab import build, history, package
from tests.lab.host import Unavailable
from tests.runner.worlds import NAMED, named_part

ALL = frozenset(NAMED)
BESIDE_SCENARIOS = ALL - {"scenarios"}  # those need only the core and the watching tools
# The first pattern that matches a path's beginning counts. Any other path concerns all parts.
CONCERNED = {
    # Each release changes these when it raises the version
    r"lib/kisscluster/__init__\.py|debian/(changelog|NEWS|kisscluster\.preinst)|tests/(released/|lab/package\.py)"
    r"|ansible/(galaxy\.yml|plugins/module_utils/oldest_release\.py)": {"commands", "playbooks"},
    r"docs/dev/|man/|(CHANGELOG|CONTRIBUTING|SECURITY)\.md|\.ci/": {"commands"},
    r"docs/|README\.md": BESIDE_SCENARIOS,  # the laboratories type the manual's recipes
    r"tests/container/": {"commands", "containers", "playbooks"},
    r"lib/kisscluster/monitoring/log/": {"commands", "containers"},
    r"lib/kisscluster/(backup|configure|drill|images|importing)/|ansible/(roles|playbooks)/": BESIDE_SCENARIOS,
}


def concerned_by(path: str) -> set[str]:
    if re.fullmatch(r"tests/.*/test_\w+\.py", path):  # tests never import each other
        return {named_part(path)}
    return set(next((parts for pattern, parts in CONCERNED.items() if re.match(pattern, path)), ALL))


def changed_since(commit: str) -> list[str]:
    """Also what is not committed yet, and both names of a renamed file. Raises Unavailable."""
    known = history.git("diff", "--name-only", "--no-renames", "-z", commit, "--")
    new = build.git("ls-files", "-z", "--others", "--exclude-standard")
    return sorted(filter(None, (known + new).decode().split("\0")))


def by_part(paths: Iterable[str]) -> dict[str, list[str]]:
    """The paths that concern each part."""
    found: dict[str, list[str]] = {name: [] for name in NAMED}
    for path in paths:
        for name in concerned_by(path):
            found[name].append(path)
    return found


def uses_a_release(file: str) -> bool:
    """Such a test, like the upgrade, meets another release each time."""
    return bool(re.search(r"\bRELEASED\b", (build.CHECKOUT / file).read_text()))


def choose(files: Iterable[str]) -> list[str]:
    """The files of tests that a release needs. Print the choice and its reasons."""
    last = package.RELEASED[-1]
    try:
        reasons = by_part(changed_since(last))
    except Unavailable as reason:
        print(f"All parts run, because {reason}.", flush=True)
        return list(files)
    print(f"Since the last release, {last}:")
    for name, paths in reasons.items():
        more = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
        print(f"  {name:14}", f"runs for {paths[0]}{more}" if paths else "is left out: no change concerns it")
    print("The upgrade and the other tests with a release always run. To run all parts, add PART=all", flush=True)
    return [file for file in files if reasons[named_part(file)] or uses_a_release(file)]

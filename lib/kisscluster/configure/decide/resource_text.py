"""The text of a guest's DRBD resource, and what a hand-written one has beyond it."""

import re
from collections.abc import Mapping, Sequence

from kisscluster.cluster.decide.drbd_config import ABSENT_VOLUME, OPTIONS, ZEROES, options
from kisscluster.configure.decide.facts import Resource, Volume

FILE = "/etc/drbd.d/{}.res"
OURS = options(f"protocol C; {OPTIONS}")
FORMS = (OURS, {option: value for option, value in OURS.items() if option != ZEROES})  # the latter up to 0.2
# What differs from guest to guest. A thin pool would fill up if a TRIM became zeroes.
PLACES = re.compile(rf"volume \d+ (device minor \d+|disk /\S+|meta-disk internal)|on \S+ volume \d+ {ZEROES} yes")
THIN = " volume {} {{ disk {{ discard-zeroes-if-aligned yes; }} }}"


def text(
    name: str,
    port: int,
    volumes: Sequence[Volume],
    storage: Mapping[str, str],
    thin: Mapping[str, list[int]],
    absent: Sequence[int] = (),
) -> str:
    """`thin`: each node's thin volumes. drbdadm ignores a volume's options outside of `on`."""
    lines = [
        f"  volume {one.number} {{ device minor {one.minor}; disk {one.path}; meta-disk internal; }}\n"
        for one in volumes
    ]
    lines += [f"  {ABSENT_VOLUME.format(number)}\n" for number in absent]
    lines += [
        f"  on {node} {{ address {address}:{port};{''.join(map(THIN.format, thin[node]))} }}\n"
        for node, address in storage.items()
    ]
    head = "# Written by kisscluster.pair.vms, again at its next run.\n"
    return f"{head}resource {name} {{\n  protocol C;\n{OPTIONS}{''.join(lines)}}}\n"


def _settings(name: str, resource: Resource) -> dict[str, str]:
    return {option.removeprefix(f"resource {name} "): value for option, value in options(resource.text).items()}


def thin_volumes(name: str, resource: Resource, node: str) -> list[int]:
    found = _settings(name, resource)
    return [one.number for one in resource.volumes if found.get(f"on {node} volume {one.number} {ZEROES}") == "yes"]


def is_ours(name: str, resource: Resource) -> bool:
    """Has the playbook written that file, in this release or an earlier one?"""
    common = {
        option: value
        for option, value in _settings(name, resource).items()
        if not PLACES.fullmatch(f"{option} {value}") and not re.fullmatch(r"on \S+ address", option)
    }
    return resource.file == FILE.format(name) and common in FORMS


def beyond(name: str, resource: Resource, storage: Mapping[str, str]) -> list[str]:
    """The statements that a rewrite would lose."""
    if resource.file != FILE.format(name):
        return [f"all of it, in {resource.file}"]
    addresses = "|".join(map(re.escape, storage.values()))
    known = re.compile(
        rf"net protocol C|device minor \d+|disk /\S+|meta-disk internal|address (ipv4 )?({addresses}):\d+"
    )
    out = []
    for option, value in _settings(name, resource).items():
        short = re.sub(r"^(on \S+ )?(volume \d+ )?", "", option)
        if option.startswith("resource "):
            out.append(" ".join(option.split()[:2]))
        elif OURS.get(short) != value and not known.fullmatch(f"{short} {value}"):
            out.append(f"{short} {value}".strip())
    return list(dict.fromkeys(out))

"""Find the files that differ between the nodes, and the commands that make them equal again."""

import os
import re
from collections.abc import Collection, Sequence
from typing import NamedTuple

from kisscluster.base.config import Config
from kisscluster.base.finding import Finding
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.cluster.for_tools.file_digests import CONFIG, FOLDERS, PAIR, RESOURCES, own_files, path_of
from kisscluster.cluster.observe.state_files import LocalNode

DIGEST_AND_TIME = re.compile(r"([0-9a-f]{8}) ([0-9]{1,12})")
MAX_FILES = 4  # files that are named, or copied by one command
RUN_CONFIGURE = "type kc-configure, which writes the guests' files on both nodes"
COPY_NEWER = "the command shows the difference, and copies the newer file; if the older one is right, copy that instead"
FIX_FIRST = "the newer file has an error: correct it first"


class Difference(NamedTuple):
    path: str
    newer: bool  # on this node
    made: bool = False  # kc-configure writes it
    vm: str = ""  # the guest, if it is a DRBD resource file
    invalid: bool = False  # the newer one must not replace a good one

    def copy(self, peer: str) -> str:
        """The command that copies the newer file over the older one, and makes DRBD read it."""
        here, there = self.path, f"{peer}:{self.path}"
        if self.newer:
            copy, adjust = f"scp -p {here} {there}", f"ssh {peer} kc-adjust -v {self.vm}"
        else:
            copy, adjust = f"scp -p {there} {here}", f"kc-adjust -v {self.vm}"
        return f"{copy} && {adjust}" if self.vm else copy


def compare(config: Config) -> str:
    folder, _, file = config.file.rpartition("/")
    show = f"cd {folder} && tail -n+1 {file} vm/*.conf"
    return f"diff <({show}) <(ssh -n {config.peer.name} '{show}')"


def describe(config: Config, topic: str, found: Sequence[Difference]) -> Problem:
    """`found` is empty until the peer has listed its files."""
    peer = config.peer.name
    show = compare(config) if topic == CONFIG else f"drbdadm dump | diff -I ^# - <(ssh -n {peer} drbdadm dump)"
    names = [f"{one.path} (newer on {'this node' if one.newer else 'the peer'})" for one in found[:MAX_FILES]]
    if len(found) > MAX_FILES:
        names.append(f"{len(found) - MAX_FILES} more")
    files = f": {', '.join(names)}" if found else ""
    by_hand = [one.copy(peer) for one in found if not one.made and not one.invalid][:MAX_FILES]
    if by_hand:
        advice = COPY_NEWER
    elif any(one.invalid for one in found):
        advice = FIX_FIRST
    elif found:
        advice = RUN_CONFIGURE
    else:
        advice = f"{RUN_CONFIGURE}; copy files that you edited by hand, such as kisscluster.conf, with scp"
    key = "config:differs" if topic == CONFIG else "resources:differ"
    return problem(key, files=files, commands="; ".join([show, *by_hand]), advice=advice)


def unexplained(local: LocalNode, topic: str, absent: Collection[str]) -> Problem | None:
    """None if only the files of the guests in `absent` differ: those have a line of their own."""
    found = differences(local, topic, absent)
    return describe(local.config, topic, found) if found or not absent else None


def differences(local: LocalNode, topic: str, ignored: Collection[str] = ()) -> list[Difference]:
    """The files that differ, kisscluster.conf first."""
    folder = FOLDERS[topic].peer
    theirs = {
        name: DIGEST_AND_TIME.fullmatch(local.run.read(folder / name) or "") for name in local.run.names(folder)
    }
    mine = {name: DIGEST_AND_TIME.fullmatch(line) for name, line in own_files(local, topic).items()} if theirs else {}
    out = []
    for name in sorted({*mine, *theirs}.difference(ignored), key=lambda name: (name != PAIR, name)):
        here, there = mine.get(name), theirs.get(name)
        if (here and here[1]) == (there and there[1]):
            continue
        newer = int(here[2]) >= int(there[2]) if here and there else bool(here)
        made = topic == CONFIG and os.path.exists(f"{local.config.definitions}/vm/{name}.yml")
        fault = Run.WRONG / "config" if name == PAIR else Run.UNREADY / name
        remedy = Finding.parse(local.run.read(fault if newer else fault.peer)).remedy
        invalid = remedy == ("edit" if topic == CONFIG else "syntax")
        vm = name if topic == RESOURCES else ""
        out.append(Difference(path_of(local, topic, name), newer, made, vm, invalid))
    return out

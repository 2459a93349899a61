"""Generate pages from the scenario files: docs/failures.md, or with --all build/scenarios.md."""

from __future__ import annotations

import argparse
import re
import sys
from pathlib import Path

from tests.scenario.language import WORLDS, Mistake, Scenario, load_all

FAILURES_PAGE = Path(__file__).parents[2] / "docs/failures.md"
SCENARIOS_PAGE = Path(__file__).parents[2] / "build/scenarios.md"
SECTIONS = {  # heading: introduction, if the heading needs one
    "Power": "",
    "LAN": "",
    "Storage link": "",
    "Firewall and addresses": "The nodes still hear each other, because heartbeats are also sent as Ethernet frames.",
    "Switch and ping address": "Such a fault moves no guest if it affects both nodes alike.",
    "Isolation": "",
    "Hang": "",
    "Disks": "",
    "Guests": "",
    "Migration": "",
    "Large guests": "The link has 1 Gbit/s, unless a row says otherwise.",
    "Our own programs": "No guest is stopped when a program of KISScluster dies, but its writes may pause.",
    "Clocks and full disks": "",
    "Troubled packets": "Packets are delayed, duplicated or reordered.",
    "Double faults": "",
    "Not survived without fencing": """\
This is the split brain that can happen [when both networks fail](../docs/networks.md#when-both-networks-fail).""",
    "With a fence command": "Before a failover, a node fences its peer: it runs a command that switches the peer off.",
    "Administration": "",
    "A pair that begins with one machine": "",
}
LEGEND = """\
web1's home node is node1, and web2's is node2. Fencing uses `fence_timeout = 30`, and some scenarios change other
settings, such as `failback_after` or `stop_timeout`. [performance.md](../docs/performance.md) has the times.

**You decide** marks cases in which the pair waits for you to act. kc-status prints the remedy.
A node that **resets itself** does a hard reboot, because nothing else ends a guest whose disk is frozen or hangs.
"""
SUMMARY = {
    "a node loses power, panics or hangs":
        "its guests begin to boot on the peer after about `deadtime` (3 s), if [the ping address answers]"
        "(networks.md#the-ping-address). The peer's own guests cannot write until then",
    "a node's guests fail over twice in a week, or the node is reset for its disk":
        "they stay on the peer until you type `kc-standby off` on that node",
    "a node loses its LAN":
        "its guests are unreachable until they have migrated to the peer. That begins after about 3 s, "
        "if the peer's LAN has been up for `settle` (30 s). [A large guest](migration.md) is restarted there instead",
    "the storage link fails": "guests stay where they are; writes freeze for about two seconds",
    "a firewall, a lost address or a wrong route separates the nodes":
        "guests stay where they are; kc-status names the affected network",
    "the switch or the ping address fails": "guests stay where they are; no failover is possible until it is back",
    "a node loses all networks":
        "its guests freeze there and boot on the peer; the node resets itself when it hears the peer again",
    "a node wakes from a long hang": "its guests already run on the peer, so it resets itself; no write is lost",
    "kc-heartbeat is killed repeatedly": "guests stay where they are; you get an alarm if that continues",
    "a guest's QEMU crashes":
        "the guest boots again, unless it has been started 3 times in 10 minutes; then it stays down, with an alarm",
    "a disk fails": "its guests use the peer's copy over the network, and migrate there",
    "a disk hangs under a running guest":
        "kc-status reports it after 30 s. If [the peer is ready](data-safety.md#a-hung-node-waits-for-its-peer), "
        "the node resets itself after two minutes (`hang_timeout`), and its guests boot on the peer. That takes up to "
        "four minutes while guests on other disks migrate. A software RAID first gets ten minutes to drop the disk",
    "the power fails, and there is [a UPS](power.md)":
        "guests run until the last battery is low, are then shut down, and boot when the power is back",
    "you reboot or power off a node": "its guests migrate to the peer first, for [up to 25 minutes](migration.md)",
    "a disk appears late in a boot":
        "the node attaches it then. Its guests run on the peer meanwhile; if both nodes have booted, they wait",
    "both nodes lose power, and one returns":
        "it starts only the guests that it last ran without mirroring; the others wait for the peer or for you",
}
SHORT = f"""\
# What fails, and what happens then

{{table}}

The times apply without [fencing](fencing.md). kc-status shows each problem ([trouble.md](trouble.md)), and kc-notify
reports those that last or keep returning ([monitoring.md](monitoring.md)).

The tables below are generated from {{listed}} scenarios. CI plays them in a simulator, and `make worlds` on the
kernel's DRBD. In the source tree, `make scenarios-page` lists all {{count}} scenarios.

{LEGEND}"""
WHOLE = f"""\
# All scenarios

Generated by `make scenarios-page` from [tests/scenarios](../tests/scenarios).

{LEGEND}
*s*, *v*: the scenario runs in the simulator, on virtual machines.
"""
HEAD = "| event | result | what you do |"
MARKS = {"yes": "", "no": " **Not survived.**", "a human decides": " **You decide.**"}


def whole(scenarios: list[Scenario]) -> str:
    """The page with all scenarios; raises Mistake for an unknown group."""
    for scenario in scenarios:
        if scenario.header["group"] not in SECTIONS:
            raise Mistake(f"{scenario.name}.scenario: group: expected one of {', '.join(SECTIONS)}")
    return page(WHOLE, {group: of_group(group, scenarios) for group in SECTIONS}, True)


def short(scenarios: list[Scenario]) -> str:
    """The page for administrators."""
    plain = [one for one in scenarios if "listed" in one.header]
    groups = {group: of_group(group, plain) for group in SECTIONS}
    lines = (f"| {fault} | {end} |" for fault, end in SUMMARY.items())
    table = "\n".join(["| fault | what happens |", "|---|---|", *lines])
    head = SHORT.format(count=len(scenarios), listed=len(plain), table=table)
    return page(head, {group: own for group, own in groups.items() if own}, False).replace("../docs/", "")


def of_group(group: str, scenarios: list[Scenario]) -> list[Scenario]:
    """The scenarios of a group, those with the fewest faults first."""
    own = [scenario for scenario in scenarios if scenario.header["group"] == group]
    return sorted(own, key=lambda scenario: (sum(step.changes for step in scenario.steps), scenario.name))


def page(introduction: str, groups: dict[str, list[Scenario]], links: bool) -> str:
    """The introduction and the sections. The long page, with `links`, also has a table of contents."""
    contents = "".join(f"- [{group}](#{group.lower().replace(' ', '-')})\n" for group in groups)
    head = [introduction, contents] if links else [introduction]
    return "\n".join([*head, *(section(group, own, links) for group, own in groups.items())])


def section(group: str, scenarios: list[Scenario], links: bool) -> str:
    columns = f"{HEAD} scenario |" if links else HEAD
    head = [columns, re.sub(r"[^|]+", "---", columns)]
    introduction = [f"{SECTIONS[group]}\n"] if SECTIONS[group] else []
    return "\n".join([f"## {group}\n", *introduction, *head, *(row(one, links) for one in scenarios), ""])


def row(scenario: Scenario, links: bool) -> str:
    """One table row; `links` adds a link to the scenario file."""
    header = scenario.header
    where = " ".join(f"*{world[0]}*" for world in WORLDS if world in scenario.worlds)
    result = f"{sentence(header['happens'])}{MARKS[header['survived']]}"
    cells = [sentence(header["title"]), result, sentence(header["admin"])]
    cells = [cell.replace("|", chr(92) + "|") for cell in cells]
    if links:
        cells.append(f"[{scenario.name}](../tests/scenarios/{scenario.name}.scenario) {where}")
    return f"| {' | '.join(cells)} |"


def sentence(text: str) -> str:
    """Add a full stop and a capital, but leave the names of commands and guests in lower case."""
    return f"{text if text.startswith(('kc-', 'web', 'node')) else text[0].upper() + text[1:]}."


def main() -> int:
    command_line = argparse.ArgumentParser(description=__doc__)
    command_line.add_argument("--all", action="store_true")
    file, make = (SCENARIOS_PAGE, whole) if command_line.parse_args().all else (FAILURES_PAGE, short)
    file.parent.mkdir(exist_ok=True)
    file.write_text(make(load_all()))
    print(file)
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Read the manual's procedures as commands, each with the machine on which it is typed."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.lab import build
from tests.lab.pair import NODES

CONTROL_MACHINE = "control"  # where Ansible runs
WHERE = {"node1": ["node1"], "node2": ["node2"], "both nodes": list(NODES), "Ansible runs": [CONTROL_MACHINE]}
EACH_GUEST = "# for each guest"


class Step(NamedTuple):
    """A block of commands, and the machines on which it is typed."""

    where: list[str]
    lines: list[str]

    @property
    def script(self) -> str:
        return "\n".join(self.lines)


def steps(text: str) -> list[Step]:
    """The code blocks of a text. The line above each ends with the machine on which it is typed."""
    out = []
    for above, block in re.findall(r"([^\n]+)\n\n((?: {4}.+\n)+)", text):
        place = re.search(r"([Oo]n|[Ww]here) (node1|node2|both nodes|Ansible runs):$", above)
        assert place, f"where is this typed? {above}"
        lines = re.sub(r"\|\n +", "| ", block).splitlines()
        out.append(Step(WHERE[place[2]], [line.removeprefix("    ") for line in lines]))
    return out


def recipes(way: str) -> dict[str, list[Step]]:
    """The steps of docs/replace.md by heading. Those before and after the two ways belong to both."""
    page = (build.CHECKOUT / "docs/replace.md").read_text()
    out = {}
    for section in re.split(r"^## ", page, flags=re.M)[1:]:
        heading, _, text = section.partition("\n")
        if "\n**With Ansible" not in text:  # it has only one way
            continue
        parts = dict(re.findall(r"^\*\*(With Ansible|By hand|Both ways end)\b(.*?)(?=^\*\*|\Z)", text, re.M | re.S))
        before = text.partition("\n**With Ansible")[0]
        out[heading] = steps(before + "\n") + steps(parts[way]) + steps(parts.get("Both ways end", ""))
    return out


def section(page: str, heading: str) -> str:
    """The text below a heading of docs/PAGE.md, with its subsections."""
    text = (build.CHECKOUT / f"docs/{page}.md").read_text()
    found = re.search(rf"\n(##+) {re.escape(heading)}\n", text)
    assert found, f"{page}.md has no section {heading}"
    return re.split(rf"\n#{{2,{len(found[1])}}} ", text[found.end() :])[0]


BY_HAND, WITH_ANSIBLE = recipes("By hand"), recipes("With Ansible")

"""The commands of docs/vmware.md."""

import re

from tests.lab.build import CHECKOUT


def page_commands(section: str) -> str:
    """The commands in that section: its indented lines, except those that show a file."""
    page = (CHECKOUT / "docs/vmware.md").read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    return "".join(f"{line}\n" for line in re.findall(r"^ {4}(.*)", page, re.M) if not re.match(r"\w+: ", line))

"""The commands and the table of docs/export.md."""

import re

from tests.lab.build import CHECKOUT as ROOT

PAGE = (ROOT / "docs/export.md").read_text()
ROWS = [("disk: scsi", "", ""), *re.findall(r"^\| `(\w+: \w+)` \| (.*) \| (.*) \|$", PAGE, re.M)]


def page_commands(section: str) -> str:
    """The commands in that section."""
    return "\n".join(re.findall(r"^ {4}(.*)", PAGE.split(f"## {section}\n")[1].split("\n## ")[0], re.M))


def apply_change(commands: str, change: str) -> str:
    """Apply a cell of the table: it replaces one word with another, or adds options."""
    words = re.findall(r"`([^`]+)`", change)
    if " for " in change:
        return commands.replace(words[1], words[0])
    return commands.replace(" --memory", f" {words[0]} --memory") if words else commands

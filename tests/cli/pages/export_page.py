"""The commands and the table of docs/import.md, "Export a guest"."""

import re

from tests.lab import manual_steps

PAGE = manual_steps.section("import", "Export a guest")
ROWS = [("disk: scsi", "", ""), *re.findall(r"^\| `(\w+: \w+)` \| (.*) \| (.*) \|$", PAGE, re.M)]


def page_commands(section: str) -> str:
    """The commands in that section."""
    return "\n".join(re.findall(r"^ {4}(.*)", manual_steps.section("import", section), re.M))


def apply_change(commands: str, change: str) -> str:
    """Apply a cell of the table: it replaces one word with another, or adds options."""
    words = re.findall(r"`([^`]+)`", change)
    if " for " in change:
        return commands.replace(words[1], words[0])
    return commands.replace(" --memory", f" {words[0]} --memory") if words else commands

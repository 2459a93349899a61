"""The commands of docs/import.md, and stubs for the old host's programs."""

import re

from tests.lab.build import CHECKOUT as ROOT

# The old host is the folder THERE
OLD_HOST_STUBS = {
    "ssh": 'shift; exec sh -c "$*"',
    "scp": 'exec cp "${1#*:}" "$2"',
    "qm": "",
    "virsh": 'test "$1" != dumpxml || cat THERE/shop.xml',
    "pvesm": 'echo "THERE/${2#*:}"',
    "kc-configure": "",
}


def page_commands(section: str) -> str:
    """The commands in that section: its indented lines, except those that show a file."""
    page = (ROOT / "docs/import.md").read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    typed = re.findall(r"^ {4}(.*)", page, re.M)
    return "".join(f"{line}\n" for line in typed if not re.match(r"\w+: ", line))

"""The documents that show commands and files, and readers for what they show."""

import re
import shlex

from tests.lint.project import PAGES, ROOT, section, text

PAGES_TO_TYPE = "backup export guests import install install-by-hand monitoring replace trouble upgrade vmware".split()
PAGES_TO_TYPE += ["drill", "power", "weekend", "restic", "one-file", "fencing", "networks"]
PROSE = ["README.md", *(f"docs/{page}.md" for page in PAGES_TO_TYPE), "ansible/README.md"]
DOCUMENTS = [*PROSE, *(f"man/{page.name}" for page in PAGES)]


def typed(document: str) -> list[list[str]]:
    """The words of each of our commands, and of each ansible-playbook, that the document shows to be typed."""
    if document.startswith("man/"):
        shown = re.sub(r"^\.Dl ", "", section(ROOT / document, "EXAMPLES"), flags=re.M).replace(r"\(aq", "'")
        lines = shown.replace(r"\(dq", '"').splitlines()
    else:
        source = text(document)
        lines = re.findall(r"^ {4,}(.*)", source, re.M) + re.findall(r"`([^`\n]+)`", source)
    parts = [part for line in lines if not line.startswith((".", "#")) for part in re.split(r"&&|\|\||[|;&]", line)]
    return [shlex.split(part, comments=True) for part in parts if re.match(r" *(kc-[a-z]|ansible-playbook )", part)]


def block(document: str, first: str) -> str:
    """The indented block of a document that begins with a line like this."""
    found = re.search(rf"^( *){first}.*\n((?:\1.*\n| *\n)*)", text(document), re.M)
    assert found, f"{document}: no line {first!r}"
    return found[0]

"""The manual's pages, and the command lines and examples in them."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from tests.lint.project import PAGES, ROOT, section, text

# These pages describe the inside, and name commands with parts of their arguments
INSIDE = "demo drbd how-it-works performance".split()
PROSE = ["README.md", "ansible/README.md"]
PROSE += sorted(f"docs/{page.name}" for page in (ROOT / "docs").glob("*.md") if page.stem not in INSIDE)
SCRIPT = re.compile(r"^```sh\n(#!.*?)^```", re.M | re.S)
MESSAGE = re.compile(r" *kc-[a-z-]+: ")
# The examples of these pages are shell scripts, which tests/cli/pages runs
SCRIPTED = [page.name for page in PAGES if page.name not in ("kisscluster.conf.5", "kisscluster-vm.5")]
DOCUMENTS = [*PROSE, *(f"man/{page.name}" for page in PAGES if page.name not in SCRIPTED)]


def typed(document: str) -> list[list[str]]:
    """The words of each of our commands, and of each ansible-playbook, that the document shows to be typed."""
    if document.startswith("man/"):
        shown = re.sub(r"^\.Dl ", "", section(ROOT / document, "EXAMPLES"), flags=re.M).replace(r"\(aq", "'")
        lines = shown.replace(r"\(dq", '"').splitlines()
    else:
        source = re.sub(SCRIPT, "", text(document))
        lines = re.findall(r"^ {4,}(.*)", source, re.M) + re.findall(r"`([^`\n]+)`", source)
    parts = [part for line in lines if not line.startswith((".", "#")) for part in re.split(r"&&|\|\||[|;&]", line)]
    commands = [part for part in parts if re.match(r" *(kc-[a-z]|ansible-playbook )", part)]
    return [shlex.split(part, comments=True) for part in commands if not MESSAGE.match(part)]


def block(document: str, first: str) -> str:
    """The indented block of a document that begins with a line like this."""
    found = re.search(rf"^( *){first}.*\n((?:\1.*\n| *\n)*)", text(document), re.M)
    assert found, f"{document}: no line {first!r}"
    return found[0]


def scripts(document: str) -> list[str]:
    """The whole shell scripts of a Markdown page."""
    return SCRIPT.findall(text(document))


def examples(page: str) -> list[str]:
    """The examples of a manual page, as `man` shows them."""
    source = section(ROOT / "man" / page, "EXAMPLES")
    for escape, character in {r"\(aq": "'", r"\(dq": '"', r"\(ha": "^", r"\(ti": "~", r"\&": "", r"\e": "\\"}.items():
        source = source.replace(escape, character)
    return [line or lines for line, lines in re.findall(r"^\.Dl (.*\n)|^\.Bd .*\n((?:.*\n)*?)\.Ed", source, re.M)]


def anchors(source: str) -> set[str]:
    """As forges make them of headings."""
    heads = re.findall(r"^#+ (.*)", source, re.M)
    return {re.sub(r"[^\w -]", "", head.lower()).replace(" ", "-") for head in heads}


def dead_links(page: Path) -> list[str]:
    dead = []
    for target, anchor in re.findall(r"\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)", text(page)):
        file = page.parent / target if target else page
        if not file.exists() or (anchor and anchor not in anchors(text(file))):
            dead.append(f"{page.name}: {target}#{anchor}")
    return dead

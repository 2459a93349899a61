"""Wrap texts for phones and mail servers, and commands so that they can still be pasted."""

import re
import textwrap

from kisscluster.base.alarm_catalogue import ALARMS

WIDTH = 76
MAX_CAUSE = 120  # characters; with the rest of its subject, that fits into a text message
# A shell word, and the operators that may end a line without a backslash
WORD = re.compile(r"""(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\])+""")
PARTS = ("&&", "||", ";")
JOINTS = (*PARTS, "|")
WAS = "it was: "  # in a recovery, before the alarm's text
# The beginnings of these texts name no cause, so they stay in one clause with what follows them
LABELS = [WAS, *(ALARMS[key].text.format(node="[^:;]+", reason="")
                 for key in ("down:pending", "unready:failed", "unready:untried"))]
NO_CAUSE = re.compile("|".join(f"{label.strip()}$" for label in LABELS))


def wrapped(text: str, label: str = "") -> list[str]:
    return textwrap.wrap(label + text, WIDTH, subsequent_indent=" " * len(label), break_on_hyphens=False) or [label]


def wrap_command(command: str) -> list[str]:
    """Break a command into lines, preferably between its parts. A long word is not split."""
    out, words = [""], WORD.findall(command)
    for index, word in enumerate(words):
        part = next((end for end in range(index, len(words)) if words[end].endswith(PARTS)), len(words) - 1)
        begins = not index or words[index - 1].endswith(PARTS)
        whole = " ".join(words[index : part + 1]) if begins else word
        if out[-1] and len(out[-1]) + len(whole) + 6 > WIDTH:
            out[-1] += "" if out[-1].endswith(JOINTS) else " \\"
            out.append("    ")
        out[-1] += f" {word}" if out[-1].strip() else word
    return [f"    {line}" for line in out]


def shortened(text: str, room: int, least: int = 1) -> str:
    """Drop clauses from the end until the text fits. The first `least` clauses name the cause, and stay."""
    clauses: list[str] = []
    for clause in re.split(rf"(?<=[:;]) (?!{WAS})", text):
        clauses.append(f"{clauses.pop()} {clause}" if clauses and NO_CAUSE.search(clauses[-1]) else clause)
    while len(clauses) > least and len(" ".join(clauses)) > room:
        clauses.pop()
    out = " ".join(clauses).rstrip(":;")
    return out if len(out) <= MAX_CAUSE else f"{out[: MAX_CAUSE - 3]}..."

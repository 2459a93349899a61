"""Turn docs/trouble.md, from standard input, into the man page kisscluster-trouble(7).

General converters keep the tables, whose long cells are unreadable at 80 columns. Here each row is a list item.
"""

import re
import sys

HEAD = r""".TH KISSCLUSTER-TROUBLE 7 {date} KISScluster
.nr HY 0
.ds AD l
.nh
.ad l
.SH NAME
kisscluster-trouble \- each problem that kc-status shows, and what to do
.SH DESCRIPTION
The pages that end in .md are in /usr/share/doc/kisscluster.
To jump to a topic such as [state], type \fB/\(ha\ \ \ .state]\fR with three spaces, and Enter."""
FOOT = """.SH SEE ALSO
.BR kc\\-status (8),
.BR kisscluster (7)"""
# groff would print other characters for these, which a shell does not understand
ESCAPES = str.maketrans({"\\": r"\e", "-": r"\-", "'": r"\(aq", '"': r"\(dq", "^": r"\(ha", "~": r"\(ti"})


def link(found: re.Match[str]) -> str:
    words, page, anchor = found.groups()
    if page:
        place = f"{page}#{anchor}" if anchor else page
        return place if words == page else f"{words} ({place})"
    if words == anchor:
        return f"[{anchor}]"
    return f"{words} (see {anchor.replace('-', ' ').upper()})" if "-" in anchor else f"{words} [{anchor}]"


def prose(text: str) -> str:
    text = re.sub(r"\[([^][]+)\]\(([^)#]*)#?([^)]*)\)", link, " ".join(text.split())).translate(ESCAPES)
    return r"\&" + re.sub(r"(`|\*\*)(.+?)\1", r"\\fB\2\\fR", text)


def table(lines: list[str]) -> list[str]:
    (first, second), *rows = (line.strip("| ").split(" | ") for line in lines if not line.startswith("|-"))
    items = [f".IP \\(bu 2\n{prose(case)}:\n.RS 4\n{prose(result)}\n.RE" for case, result in rows]
    return [".PP", rf"\fI{prose(first.capitalize())} / {prose(second)}\fR", *items]


def block(text: str) -> list[str]:
    lines = text.splitlines()
    if text.startswith("## "):
        return [f".SH {text[3:].upper()}"]
    if text.startswith("### "):
        return [f".SS [{text[4:]}]"]
    if text.startswith("|"):
        return table(lines)
    if text.startswith("    "):
        return [".PP", ".nf", *(r"\&" + line[2:].translate(ESCAPES) for line in lines), ".fi"]
    if text.startswith("- "):
        return [f".IP \\(bu 2\n{prose(item)}" for item in text[2:].split("\n- ")]
    return [".PP", prose(text)]


def page(markdown: str, date: str) -> str:
    _title, *blocks = markdown.strip().split("\n\n")
    text = "\n".join([HEAD.format(date=date), *(line for text in blocks for line in block(text)), FOOT])
    return re.sub(r"(?m)^(\.S[HS] .*)\n\.PP$", r"\1", text)


if __name__ == "__main__":
    print(page(sys.stdin.read(), sys.argv[1]))

"""Give the journal lines of 0.10 the keys that today's commands log. Its other lines are shown as they are."""

import re

from kisscluster.base.journal import AGAIN, ALONE, FROZEN, TURN, with_key

# The program, its line in 0.10, and what takes the line's place
LINES = (
    ("kc-failover", r"(start \S+): it belongs here(: .*)", r"\1\2"),
    ("kc-failover", r"start \S+: its disk is primary here", with_key(r"\g<0>", AGAIN)),
    ("kc-failover", r"\S+: it waits for its turn in the start order", with_key(r"\g<0>", TURN)),
    ("kc-fence-peer", r"(\S+: its writes are frozen) until DRBD has an answer: .*", with_key(r"\1", FROZEN)),
    ("kc-fence-peer", r"\S+: continues without the other copy: .*", with_key(r"\g<0>", ALONE)),
    ("kc-notify", r"(May run|Now running|Running) on .*|\S+ had announced a .*", r"  \g<0>"),
)


def with_todays_key(program: str, line: str) -> str:
    for writer, pattern, template in LINES:
        if writer == program and (match := re.fullmatch(pattern, line)):
            return match.expand(template)
    return line

"""A problem with its remedy, as a state file holds it. No command is ever taken from the text."""

from __future__ import annotations

import pytest

from kisscluster.base.finding import Finding
from kisscluster.base.node_names import quoted
from kisscluster.base.state import TEXT
from kisscluster.cluster.heartbeat.protocol import MAX_FACT_LENGTH

CONF = "/etc/kisscluster/kisscluster.conf"


def test_problem_report_is_the_same_after_formatting_and_parsing() -> None:
    for found in (Finding("there is no bridge br1", "bridge", "br1"), Finding("x", "idle"),
                  Finding("only a text"), Finding()):
        assert Finding.parse(str(found)) == found
    assert Finding.parse(None) == Finding() and not Finding("", "idle") and str(Finding("", "idle")) == ""


@pytest.mark.parametrize("line", ["'/swtpm/a': No such file", "x [nosuch]", "[idle]", "x [idle", "swtpm"])
def test_problem_report_without_a_known_remedy_suggests_no_command(line: str) -> None:
    """Such lines come from an older node, or from another program."""
    assert Finding.parse(line) == Finding(line) and Finding(line).command(CONF, "node2") == ""


@pytest.mark.parametrize("what", ["a b", "$(reboot)", "a;b", "-rf", "", "'"])
def test_problem_report_from_the_peer_with_shell_syntax_suggests_no_command(what: str) -> None:
    """A compromised kc-heartbeat on the peer could send these."""
    for found in (Finding.parse(f"x [file {what}]"), Finding("x", "file", what)):
        assert found.command(CONF, "node2") == ""


def test_long_problem_report_is_shortened_and_keeps_its_suggested_remedy() -> None:
    line = str(Finding("drbdadm: " + quoted("x" * 999), "drbd", "old.res"))
    assert Finding.parse(line).remedy == "drbd" and '" [' in line and len(line) <= TEXT <= MAX_FACT_LENGTH

"""A problem with its remedy, as a state file holds it. No command is ever taken from the text."""

from __future__ import annotations

import pytest

from kisscluster.base.finding import Finding
from kisscluster.base.node_names import quoted
from kisscluster.base.state import TEXT
from kisscluster.cluster.heartbeat.protocol import MAX_FACT_LENGTH

CONF = "/etc/kisscluster/kisscluster.conf"


def test_finding_survives_formatting_and_parsing() -> None:
    for found in (Finding("there is no bridge br1", "bridge", "br1"), Finding("x", "idle"),
                  Finding("only a text"), Finding()):
        assert Finding.parse(str(found)) == found
    assert Finding.parse(None) == Finding() and not Finding("", "idle") and str(Finding("", "idle")) == ""


@pytest.mark.parametrize("line", ["'/swtpm/a': No such file", "x [nosuch]", "[idle]", "x [idle", "swtpm"])
def test_text_without_a_known_remedy_has_no_command(line: str) -> None:
    """Such lines come from an older node, or from another program."""
    assert Finding.parse(line) == Finding(line) and Finding(line).command(CONF, "node2") == ""


@pytest.mark.parametrize("what", ["a b", "$(reboot)", "a;b", "-rf", "", "'"])
def test_unsafe_argument_from_the_peer_gives_no_command(what: str) -> None:
    """A compromised kc-heartbeat on the peer could send these."""
    for found in (Finding.parse(f"x [file {what}]"), Finding("x", "file", what)):
        assert found.command(CONF, "node2") == ""


def test_long_text_is_cut_and_keeps_its_remedy() -> None:
    line = str(Finding("drbdadm: " + quoted("x" * 999), "drbd", "old.res"))
    assert Finding.parse(line).remedy == "drbd" and '" [' in line and len(line) <= TEXT <= MAX_FACT_LENGTH

"""kc-check, the plugin for monitoring systems."""

import json
import subprocess

from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy


def check(node: FakeNode, *arguments: str) -> tuple[int, str, str]:
    """Exit status, text and numbers of the one line."""
    done = node.call("kc-check", *arguments)
    (line,) = done.stdout.splitlines()
    text, _, numbers = line.partition(" | ")
    assert text.split(" - ")[0] == ("OK", "WARNING", "CRITICAL", "UNKNOWN")[done.returncode]
    return done.returncode, text, numbers


def test_check_is_ok_for_a_healthy_pair(node: FakeNode) -> None:
    make_healthy(node)
    numbers = "running=2;;;0;2 critical=0;;;0; warning=0;;;0;"
    assert check(node) == (0, "OK - node1 and node2 are healthy", numbers)
    assert json.loads(node.call("kc-check", "--json").stdout)["running"] == 2
    assert node.call("kc-check", "-q").stdout == ""


def test_check_is_critical_for_a_guest_that_is_down_unless_the_administrator_stopped_it(node: FakeNode) -> None:
    make_healthy(node)
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "pending/web1": "it waits | for memory"})
    status, text, numbers = check(node)
    assert (status, text) == (2, "CRITICAL - web1: not running: it waits / for memory")
    assert numbers == "running=1;;;0;2 critical=1;;;0; warning=0;;;0;"
    node.facts({"local/stopped/web1": "yes 1"})
    assert check(node)[0] == 0, "the administrator stopped it"


def test_check_is_critical_for_a_dead_peer_and_warns_of_maintenance(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"local/maintenance": "yes 1"})
    status, line, *_ = check(node)
    assert status == 1 and line.startswith("WARNING - maintenance is on")
    node.facts({"local/maintenance": None})
    node.links(DEAD)
    status, text, _ = check(node)
    assert status == 2 and text.startswith("CRITICAL - node2 is dead: ")


def test_check_is_unknown_after_a_configuration_or_usage_error(node: FakeNode) -> None:
    """The usual exit codes would be misread: 2 means critical, and 1 a warning."""
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("ping = 192.0.2.1", "ping = no\nsettel = 3"))  # two mistakes
    status, text, numbers = check(node)
    assert status == 3 and "kisscluster.conf: " in text and "?" not in text.replace("settle?", "") and not numbers
    done = subprocess.run([*node.argv("kc-check"), "--no-such"], env=node.environment(), text=True, capture_output=True)
    assert (done.returncode, done.stdout) == (3, "UNKNOWN - wrong usage\n")


def test_check_is_critical_if_kc_heartbeat_is_not_running(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-check"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 2 and done.stdout.startswith("CRITICAL - node1: kc-heartbeat is not running | ")

"""Short lines for phones and mail servers, with commands that a shell still accepts."""

import shlex

import pytest

from kisscluster.base.alarm_catalogue import REMEDIES
from kisscluster.monitoring.notify.wrap import WIDTH, shortened, wrap_command, wrapped


@pytest.mark.parametrize("command", [
    *(row.command.format(vm="web1", peer="node2", file="/a", secret="/b", what="/run")
      for row in REMEDIES.values() if row.command),
    "printf '%s\\n' 'a  b' \"c  $(echo d)\"; " * 9 + "true", "x" * 200 + " && echo 'y  y'"])
def test_wrapped_command_means_the_same_to_a_shell(command: str) -> None:
    lines = wrap_command(command)
    whole = "\n".join(lines).replace("\\\n", "")
    assert shlex.split(whole) == shlex.split(command)
    assert all(len(line) <= WIDTH + 2 or len(line.split()) <= 2 for line in lines)
    assert all(line.endswith(("\\", ";", "&&", "||", "|")) for line in lines[:-1])


def test_texts_are_wrapped_and_shortened_to_their_width() -> None:
    assert wrapped(", ".join(["node1"] * 12), "About:   ")[1].startswith("         node1")
    assert max(map(len, wrapped("not running: " * 30))) <= WIDTH
    assert shortened("web1: not running: its QEMU failed; and more", 30, 2) == "web1: not running: its QEMU failed"
    recovered = "web1 recovered after 2 minutes; it was: "
    long = f"{recovered}could not start on either node: it needs /dev/kvm"
    assert shortened(long, 60) == long
    assert shortened("web1: not running", 17) == "web1: not running" and shortened("x" * 500, 20) == "x" * 117 + "..."
    assert shortened("node1: the ping address does not answer: 5 times", 30, 2).endswith("does not answer")

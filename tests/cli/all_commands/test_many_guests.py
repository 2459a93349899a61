"""A command reads shared files and folders equally often for two guests and for twenty."""

import subprocess
from collections import Counter
from pathlib import Path

import pytest

from tests.cli.node import STUB, FakeNode

pytestmark = pytest.mark.long

# runs a command, and logs each file that it opens and each folder that it lists
LOG_OPENS = """
import os, runpy, sys
log = os.open(sys.argv.pop(1), os.O_WRONLY | os.O_CREAT)
def note(event, arguments):
    if event in ("open", "os.listdir"):
        os.write(log, f"{arguments[0]}\\n".encode())
sys.addaudithook(note)
sys.argv[:] = sys.argv[1:]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
COMMANDS = ["kc-quorum", "kc-housekeeping", "kc-failover", "kc-status", "kc-doctor",
            "kc-metrics", "kc-check", "kc-notify", "kc-rehearse", "kc-list", "kc-resolve", "kc-standby on",
            "kc-failover --leave -n", "kc-resolve --json *"]  # *: the name of each guest


def count_opens(base: Path, guests: int, command: str) -> Counter[str]:
    """Count how often the command opens what grows with the number of guests: /proc/drbd, their files, folders."""
    base.mkdir()
    node = FakeNode(base)
    stub = base / "bin/unshare"
    stub.write_text(STUB.format(log=node.log, answers=base / "answers"))
    stub.chmod(0o755)
    node.add_guests(guests)
    node.settle()
    with node.beating():
        args = command.replace("*", " ".join(f"web{number}" for number in range(1, guests + 1))).split()
        argv = ["/usr/bin/python3", "-IS", "-c", LOG_OPENS, str(base / "opened"), *node.argv(*args)]
        done = subprocess.run(argv, env=node.environment(), capture_output=True, text=True)
    assert "bug" not in done.stderr and "Traceback" not in done.stderr, done.stderr
    paths = (path.removeprefix(f"{base}/") for path in (base / "opened").read_text().splitlines())
    return Counter(path for path in paths if path == "proc" or path.startswith("etc/vm") or (base / path).is_dir())


@pytest.mark.parametrize("command", COMMANDS)
def test_shared_files_are_read_no_more_often_for_twenty_guests_than_for_two(command: str, tmp_path: Path) -> None:
    few, many = (count_opens(tmp_path / str(guests), guests, command) for guests in (2, 20))
    assert (few["proc"] or command == "kc-quorum") and few["etc/vm/web1.conf"], "the log works"
    assert {path: times for path, times in many.items() if times > few.get(path, max(few.values()))} == {}

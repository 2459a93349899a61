"""make test on a machine that permits no laboratory."""

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.lab import host
from tests.runner.part import ROOT

RUNNER = """\
import pathlib, sys
from tests.runner import __main__ as runner, part, targets
part.LOGS = pathlib.Path(sys.argv[1])
runner.TARGETS["short"] = lambda: [part.Part("some", sys.argv[2:], targets.SHORT)]
sys.exit(runner.run("short"))
"""
LABORATORIES = ["tests/container/test_pair_faults.py", "tests/net/test_heartbeat.py"]


def run_without_namespaces(logs: Path, ci: str) -> subprocess.CompletedProcess[str]:
    confine = [] if host.obstacle("namespaces") else ["setpriv", "--bounding-set=-sys_admin"]
    command = [*confine, sys.executable, "-c", RUNNER, str(logs), *LABORATORIES, "tests/unit/base/test_clock.py"]
    return subprocess.run(command, cwd=ROOT, env={**os.environ, "CI": ci}, capture_output=True, text=True)


def test_run_without_namespaces_passes_and_names_what_it_left_out(tmp_path: Path) -> None:
    done = run_without_namespaces(tmp_path, ci="")
    assert done.returncode == 0, done.stdout + done.stderr
    reason = host.obstacle("namespaces") or "this machine permits no namespaces"
    assert done.stdout.startswith(f"Some tests cannot run, because {reason}.")
    assert re.findall(r"tests/\S+", done.stdout.partition(f"\nleft out: {reason}\n")[2]) == LABORATORIES
    assert re.search(r"\n[1-9]\d* passed, 0 failed, [1-9]\d* skipped\n$", done.stdout)


def test_run_without_namespaces_fails_in_ci(tmp_path: Path) -> None:
    done = run_without_namespaces(tmp_path, ci="true")
    assert done.returncode == 1 and "CI may leave out no test, but " in done.stdout

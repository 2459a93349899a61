"""Record a release in records/COMMIT.yml, by running that commit's code."""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import IO, Any
from unittest import mock

from tests.cli import forked, node
from tests.lab import history
from tests.released.offer import yaml
from tests.released.outputs import output
from tests.released.scenes import SCENES

RECORDS = Path(__file__).parent / "records"
# Runs in the release's tree, because only its own offer.py knows the names in its lib/.
# Until 0.4, that file left out some modules, and had the output of some commands.
# A module without main() only documents an action plugin.
PRINT_INTERFACE = """
import json
from tests.released import commands, offer
commands.WORDS = {}
parts = {name: find() for name, find in offer.PARTS.items()
         if name.split()[0] not in ("version", "as_a_line", "module")}
modules = [name for name, module in offer.modules().items() if hasattr(module, "main")]
print(json.dumps(parts | {f"module {name}": offer.module(name) for name in modules}))
"""


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other]).returncode == 0


def run_anew(argv: list[str], environment: dict[str, str], stdout: IO[bytes], stderr: IO[bytes],
             meanwhile: Callable[[], object]) -> int:
    """Replaces forked.run(): a fork would use the modules of this checkout."""
    as_unit = ["timeout", str(forked.LONGEST), "sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$0" "$@"', *argv]
    meanwhile()
    with subprocess.Popen(as_unit, env=environment, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr) as process:
        while True:
            with suppress(subprocess.TimeoutExpired):
                return process.wait(0.2)
            meanwhile()


def outputs(tree: Path, version: str) -> dict[str, Any]:
    found: dict[str, Any] = {}
    with mock.patch.object(node, "BIN", tree / "bin"), mock.patch.object(forked, "run", run_anew):
        for command in sorted(path.name for path in tree.glob("bin/kc-*")):
            found[command] = {name: output(command, scene) for name, scene in SCENES[command].items()
                              if not is_newer(scene.since, version)}
    return found


def interface(tree: Path, samples: str) -> Any:
    shutil.rmtree(tree / "tests/released", ignore_errors=True)
    history.extract(samples, tree, "tests/released")
    environment = {**os.environ, "PYTHONPATH": "lib:.:ansible"}
    return json.loads(subprocess.check_output([sys.executable, "-c", PRINT_INTERFACE], cwd=tree, env=environment))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="as in RELEASED of tests/lab/package.py")
    parser.add_argument("--samples", metavar="COMMIT", help="take the samples and offer.py from a later commit")
    options = parser.parse_args()
    file, samples = RECORDS / f"{options.commit}.yml", options.samples or options.commit
    if file.exists():
        parser.error(f"{file} exists, and a record is never changed")
    with tempfile.TemporaryDirectory() as folder:
        tree = history.extract(options.commit, Path(folder))
        version = re.findall(r"\((.*?)\)", (tree / "debian/changelog").read_text())[0]
        record = {"version": version, "samples": samples, "interface": interface(tree, samples),
                  "outputs": outputs(tree, version)}
    heading = f"# What {options.commit} released. Made by tests/released/record.py, and never edited.\n"
    file.write_text(heading + yaml.safe_dump(record, default_flow_style=None, width=118))


if __name__ == "__main__":
    main()

"""Record a release by running that commit's code. Its interface replaces that of the release before."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from tests.lab import history
from tests.released.offer import PARTS, SAMPLES, stored, yaml

RECORDS = Path(__file__).parent / "records"
INTERFACE, STORED = RECORDS / "interface", RECORDS / "stored"


def read(folder: Path) -> dict[str, Any]:
    """The folder's records, by their commits."""
    return {file.stem: yaml.load(file.read_text(), yaml.CSafeLoader) for file in sorted(folder.glob("*.yml"))}


def write(file: Path, what: str, record: dict[str, Any]) -> None:
    heading = f"# What {file.stem} {what}. Made by tests/released/record.py, and never edited.\n"
    file.parent.mkdir(exist_ok=True)
    file.write_text(heading + yaml.safe_dump(record, default_flow_style=None, width=118))


def observe(tree: Path) -> Any:
    command = [sys.executable, str(Path(__file__).with_name("in_release.py")), *PARTS]
    environment = {**os.environ, "PYTHONPATH": f"{tree}/lib:{tree}"}
    return json.loads(subprocess.check_output(command, cwd=tree, env=environment))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="as in RELEASED of tests/lab/package.py")
    commit = parser.parse_args().commit
    if commit in read(STORED):
        parser.error(f"{commit} has a record, and a record is never changed")
    with tempfile.TemporaryDirectory() as folder:
        record = observe(history.extract(commit, Path(folder)))
    data = {name: record["parts"].pop(name) for name in stored(SAMPLES) if name in record["parts"]}
    for older in INTERFACE.glob("*.yml"):
        older.unlink()
    write(INTERFACE / f"{commit}.yml", "offered to programs", record)
    write(STORED / f"{commit}.yml", "made of stored data",
          {"version": record["version"], "samples": commit, "parts": data})


if __name__ == "__main__":
    main()

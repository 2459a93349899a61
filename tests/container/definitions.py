"""Guest definitions for kc-configure and the playbook `vms`."""

from __future__ import annotations

from pathlib import Path

from tests.lab import container_root
from tests.lab.pair import Pair

DEFINITIONS = "/etc/kisscluster/definitions"
DEFAULTS = f"pool: {container_root.DISKS}\nbridge: br0\nmemory: 32\ncpus: 1\ndisk: ide\naccel: tcg\nstop_timeout: 1\n"


def configure(pair: Pair, node: str, *options: str, expect: int = 0) -> str:
    """Run kc-configure, check its exit status, and return its output."""
    done = pair.run(node, f"kc-configure {' '.join(options)}", timeout=600, check=False)
    assert done.returncode == expect, done.stdout + done.stderr
    return done.stdout + done.stderr


def create_folder(top: Path, defaults: str) -> Path:
    """Create a folder of definitions on this machine, with defaults.yml and no guest."""
    folder = top / "definitions"
    (folder / "vm").mkdir(parents=True)
    (folder / "defaults.yml").write_text(defaults)
    return folder

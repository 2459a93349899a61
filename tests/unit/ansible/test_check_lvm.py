"""The role `kisscluster` checks the disks of both nodes before it changes anything. LVM and lsblk are stubs."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.lint.project import ROOT, tool

LVM_PLAY = """\
- hosts: all
  gather_facts: false
  vars_files: [{role}/vars/main.yml]
  environment: {{PATH: "{folder}:/usr/bin:/bin", SIZE: "{{{{ size }}}}"}}
  tasks: [import_tasks: {role}/tasks/check_lvm.yml]
"""
LVM_VARIABLES = ('{"kisscluster_installed": ["node1", "node2"], "kisscluster_volume_group": "vg0", '
                 '"kisscluster_disks": []}')


@pytest.mark.parametrize(("size", "status"), [(512, 0), (4096, 2)])
def test_different_sector_sizes_are_refused(tmp_path: Path, size: int, status: int) -> None:
    """The role checks the disks of both nodes before it changes anything. LVM and lsblk are stubs."""
    for program, script in (("vgs", "echo '  vg0 /dev/sdb'"), ("lsblk", "echo $SIZE")):
        (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / program).chmod(0o755)
    (tmp_path / "hosts").write_text(f"node1 size=512\nnode2 size={size}\n")
    (tmp_path / "play.yml").write_text(LVM_PLAY.format(role=ROOT / "ansible/roles/kisscluster", folder=tmp_path))
    options = ["-i", "hosts", "-c", "local", "-e", LVM_VARIABLES, "-e", "ansible_python_interpreter=/usr/bin/python3"]
    done = subprocess.run([tool("ansible-playbook"), *options, "play.yml"], cwd=tmp_path, capture_output=True,
                          text=True, stdin=subprocess.DEVNULL,
                          env=os.environ | {"HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})
    assert done.returncode == status, done.stdout + done.stderr
    assert ("512 bytes on node1, 4096 bytes on node2." in done.stdout) == bool(status)

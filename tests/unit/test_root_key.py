"""ssh-copy-id, as docs/backup.md has it, needs a default key of root.

tests/container/test_install_playbook.py types the command.
"""

import shlex
from typing import Any

import pytest

from tests.lint.project import ROOT

yaml: Any = pytest.importorskip("yaml")


def test_installation_gives_root_a_default_ssh_key_and_keeps_an_existing_one() -> None:
    """ssh-copy-id in docs/backup.md needs one."""
    made = {}
    for task in yaml.safe_load((ROOT / "ansible/roles/kisscluster/tasks/ssh.yml").read_text()):
        words = shlex.split(task.get("ansible.builtin.command", ""))
        if words[:1] == ["ssh-keygen"]:
            made[words[words.index("-f") + 1]] = task["args"]["creates"]
    defaults = [key for key in made if key.startswith("/root/.ssh/id_")]
    assert defaults and all(made[key] == key for key in defaults), made

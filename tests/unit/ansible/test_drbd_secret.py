"""Which secret an installation gives DRBD. Ansible runs the role's tasks on two folders."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from kisscluster.cluster.decide.drbd_config import options
from tests.cli.node import put
from tests.lab import drbd_common
from tests.lab.host import tool
from tests.lint.project import ROOT

pytestmark = pytest.mark.long

NEW = "a new secret"
# What each node has, and the secret that all must have afterwards
PAIRS = {
    "new": (["", ""], NEW),
    "one_machine": ([""], NEW),
    "interrupted": (["", "sesame"], "sesame"),
    "replaced_first_node": (["", "disks sesame"], "sesame"),
    "used_machine_joins": (["former", "disks sesame"], "sesame"),
    "existing": (["disks", "disks"], None),
    "existing_with_a_used_machine": (["former", "disks"], None),
}
PLAY = """\
- hosts: {pair}
  gather_facts: false
  vars: {{kisscluster_installed: "{{{{ ansible_play_hosts }}}}"}}
  tasks:
    - import_tasks: tasks.yml
    - kisscluster.pair.drbd_common:
        path: "{{{{ inventory_hostname }}}}/global_common.conf"
        cable: 125
        agreed: "{{{{ kisscluster_agreed }}}}"
"""


def test_only_a_pair_without_disks_gets_a_new_secret_and_both_nodes_get_the_same(tmp_path: Path) -> None:
    tasks, own = (ROOT / "ansible/roles/kisscluster/tasks/drbd_secret.yml").read_text(), "{{ inventory_hostname }}"
    put(tmp_path / "tasks.yml", tasks.replace("/etc/drbd.d", f"{tmp_path}/{own}"))
    plugins = tmp_path / "collections/ansible_collections/kisscluster/pair/plugins"
    shutil.copytree(ROOT / "ansible/plugins", plugins)
    put(Path(adm := f"{tmp_path}/drbdadm"), '#!/bin/sh\n! grep typo "$2" >&2')
    os.chmod(adm, 0o755)
    for file, real, mock in (("modules", "/proc/drbd", "/dev/null"), ("module_utils", "/lib/drbd/drbdadm-84", adm)):
        (path := plugins / file / "drbd_common.py").write_text(path.read_text().replace(real, mock))
    put(tmp_path / "play.yml", "".join(PLAY.format(pair=pair) for pair in PAIRS))
    hosts = []
    for pair, (nodes, _) in PAIRS.items():
        hosts.append(f"[{pair}]")
        for number, has in enumerate(nodes):
            hosts.append(f"{pair}{number}")
            secret = has.removeprefix("disks").strip()
            text = drbd_common.with_secret(secret) if secret else '# shared-secret "example";'
            put(tmp_path / hosts[-1] / "global_common.conf", text)
            if "disks" in has:
                put(tmp_path / hosts[-1] / "web1.res", "resource web1 {}")
    put(tmp_path / "hosts", "\n".join(hosts))
    arguments = ["-v", "-i", "hosts", "-c", "local", "-e", "ansible_python_interpreter=/usr/bin/python3", "play.yml"]

    def play(*more: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([tool("ansible-playbook"), *arguments, *more], cwd=tmp_path, capture_output=True,
                              text=True, stdin=subprocess.DEVNULL,
                              env=os.environ | {"HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})

    done = play()
    assert done.returncode == 0 and "sesame" not in done.stdout, done.stdout + done.stderr
    generated = set()
    for pair, (nodes, expected) in PAIRS.items():
        files = [tmp_path / f"{pair}{number}/global_common.conf" for number in range(len(nodes))]
        found = options(files[0].read_text())
        assert all(options(file.read_text()) == found for file in files), pair
        assert not expected or all(file.stat().st_mode & 0o777 == 0o600 for file in files), pair
        assert found.get("common net cram-hmac-alg") == (expected and "sha256"), pair
        if expected == NEW:
            generated.add(found["common net shared-secret"])
        else:
            assert found.get("common net shared-secret") == expected, pair
    assert [len(secret) for secret in generated] == [48, 48]

    healthy, broken = (tmp_path / f"existing{number}/global_common.conf" for number in (0, 1))
    before = healthy.read_text()
    put(broken, 'common { net { cram-hmac-alg typo shared-secret "sesame"; } }')
    done = play("--limit", "existing")
    assert done.returncode == 2 and "Correct this on existing1" in done.stdout and "sesame" not in done.stdout
    assert healthy.read_text() == before

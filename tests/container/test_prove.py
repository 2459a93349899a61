"""kc-prove boots a backup in isolation on a running pair, and does not delay a failover."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.printing_guest import DEFINITION, printing_disk
from tests.container.checks import wrote_since
from tests.lab.container import ContainerPair

pytestmark = pytest.mark.hours

FOLDER = "/srv/mail_2026-12-21_020000"
FAILOVER_TIME = 12.0  # seconds, as on an idle pair


def write_backup(pair: ContainerPair, node: str, tmp_path: Path, text: str) -> None:
    """Write a backup whose guest prints that text on its console."""
    (tmp_path / "disk.raw").write_bytes(printing_disk(text))
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", tmp_path / "disk.raw", tmp_path / "disk0.qcow2"], check=True)
    pair.run(node, f"mkdir -p {FOLDER}")
    pair.write(node, f"{FOLDER}/mail.yml", DEFINITION)
    there = pair.nodes[node].root / FOLDER.lstrip("/") / "disk0.qcow2"
    there.write_bytes((tmp_path / "disk0.qcow2").read_bytes())


@pytest.mark.rare  # test_reach boots a backup, and cli/kc_prove checks what is left
def test_kc_prove_boots_a_backup_and_leaves_nothing_behind(cluster: ContainerPair, tmp_path: Path) -> None:
    write_backup(cluster, "node1", tmp_path, "mail login: ")
    assert "booted=yes" in cluster.run("node1", f"kc-prove {FOLDER}", timeout=90).stdout
    folders = "/run/kisscluster/box /var/lib/kisscluster/scratch"
    left = cluster.run("node1", f"systemctl is-active kc-prove.scope; ls {folders}", check=False)
    assert left.stdout.startswith("inactive\n") and "kc-prove." not in left.stdout


def test_failover_cancels_a_running_boot_test_of_a_backup(cluster: ContainerPair, tmp_path: Path) -> None:
    write_backup(cluster, "node2", tmp_path, "It boots")
    cluster.wait(lambda: cluster.read("node2", "/run/kisscluster/plan").strip() == "none", 30, "nothing starts there")
    cluster.run("node2", f"(kc-prove {FOLDER}; echo $? > /root/proven) > /root/output 2>&1 < /dev/null &")
    boots = "systemctl is-active kc-prove.scope"
    cluster.wait(lambda: cluster.run("node2", boots, check=False).returncode == 0, 30, "it boots")
    lost = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(wrote_since(cluster, "web1", lost, "node2"), FAILOVER_TIME, "web1 runs on node2")
    cluster.wait(lambda: "75" in cluster.run("node2", "cat /root/proven", check=False).stdout, 10, "it was ended")
    print(f"failover in {time.monotonic() - lost:.1f} s")

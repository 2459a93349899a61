"""The lines of docs/upgrade.md, "From Debian 12 to 13", on both nodes of a pair whose guests keep running.

Containers have no kernel, boot loader or KVM. So this shows nothing about those, or about `cpu: host`.
"""

from __future__ import annotations

import os
import subprocess
import time
from contextlib import closing
from pathlib import Path

import pytest

from tests.container.conftest import connected, make_healthy, ready, runs
from tests.lab import container_root, manual_steps, package, setup
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness

pytestmark = pytest.mark.hours

NEEDS_MIRROR = ("apt update", "apt --download-only full-upgrade")
ANSWERS = 'APT::Get::Assume-Yes "true";\nDpkg::Options { "--force-confold"; };\n'
APT_TIME, PATIENCE, MAX_PAUSE = 1200, 60, 3.0  # seconds; MAX_PAUSE is a guest's


def prepare(pair: ContainerPair, node: str) -> None:
    """Nobody answers apt's questions, and a new drbd-utils would replace the imitation of DRBD."""
    pair.write(node, "/etc/apt/apt.conf.d/90lab", ANSWERS)
    pair.run(node, "apt-mark hold drbd-utils && rm -f /etc/resolv.conf")
    pair.write(node, "/etc/resolv.conf", Path("/etc/resolv.conf").read_text())


def download(pair: ContainerPair, node: str, line: str) -> None:
    """The laboratory's LAN leads nowhere, so the line runs on the node's files but in this machine's network."""
    proxy = {name: value for name, value in os.environ.items() if name == "http_proxy"}
    command = ["nsenter", "-t", str(pair.nodes[node].leader), "--mount", "--pid", "--", "/bin/sh", "-c", line]
    done = subprocess.run(command, env=container_root.ENVIRONMENT | proxy, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=APT_TIME)
    assert done.returncode == 0 and "Err:" not in done.stdout, done.stdout + done.stderr


def type_line(pair: ContainerPair, node: str, line: str) -> None:
    if line in NEEDS_MIRROR:
        download(pair, node, line)
    elif line == "reboot":
        before = pair.boots(node)
        pair.run(node, line, check=False)
        pair.wait(lambda: pair.boots(node) > before and connected(pair), PATIENCE, f"{node} is back and in sync")
    else:
        output = pair.run(node, f"export DEBIAN_FRONTEND=noninteractive; {line}", APT_TIME).stdout
        assert "kc-standby --wait on" not in line or output.endswith("standby=on\n")


def test_guests_keep_running_while_both_nodes_upgrade_from_debian_12_to_13() -> None:
    steps = manual_steps.steps(manual_steps.section("upgrade", "From Debian 12 to 13"))
    lines = [line for step in steps for line in step.lines]
    with closing(ContainerPair(package.deb(), suites=dict.fromkeys(NODES, "bookworm"))) as pair:
        make_healthy(pair, {**setup.GUESTS, "nic": "virtio"})
        for vm, settings in VMS.items():
            mark(pair, settings.home, vm)
        began = time.monotonic()
        for node in NODES:
            assert "version 7.2" in pair.run(node, "qemu-system-x86_64 -version").stdout
            prepare(pair, node)
            for line in lines:
                type_line(pair, node, line)
                print(f"{time.monotonic() - began:4.0f} s {node}: {line}", flush=True)
            pair.wait(lambda: ready(pair), PATIENCE, "kc-status lists no problem")
            pair.run(node, '. /etc/os-release && test $VERSION_ID = 13 && test -z "$(dpkg --audit)"')
            assert "version 10.0" in pair.run(node, "qemu-system-x86_64 -version").stdout
            assert all(marked(pair, other(node), vm) for vm in VMS), "a guest has booted"
            steady = "grep -q steady=yes /run/kisscluster/links"
            pair.run(node, f"until {steady}; do sleep 0.2; done", PATIENCE)
        pause = max(pair.dots(vm).longest_pause(began) for vm in VMS)
        print(f"the guests paused for at most {pause:.2f} s")
        assert pause < MAX_PAUSE * slowness()
        written = {vm: pair.acknowledged(vm) for vm in VMS}
        pair.power_off("node1")
        pair.wait(lambda: all(runs(pair, vm, "node2") for vm in VMS), PATIENCE, "both guests fail over")
        assert all(pair.counter("node2", vm) >= written[vm] for vm in VMS)

"""The states of a node in which scenes.py calls the commands."""

from __future__ import annotations

import json
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from tests.cli.busy_process import busy_guest
from tests.cli.doctor_node import SYSTEMCTL_SHOW
from tests.cli.drbd_guest import drbd_guest, take_snapshot
from tests.cli.drbd_states import DISCONNECTED, FROZEN, PRIMARY, SECONDARY
from tests.cli.kc_power.ups import with_ups
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.node import DEAD, ISOLATED, LOG_IN, FakeNode, put
from tests.cli.serial_guest import TIMEOUT, vm_folder
from tests.cli.situations import make_healthy
from tests.cli.stores import Site
from tests.lab.host import require
from tests.lint.project import ROOT


def program(node: FakeNode, name: str, script: str) -> None:
    put(node.base / "bin" / name, f"#!/bin/sh\n{script}")
    (node.base / "bin" / name).chmod(0o755)


# The pair and its disks


def peer_dead(node: FakeNode) -> None:
    node.links(DEAD)


def isolated(node: FakeNode) -> None:
    node.links(ISOLATED)
    node.drbd("web1", DISCONNECTED)


def primary(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)


def runs_on_peer(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/running/web1": "", "peer/drbd/web1": PRIMARY})


@contextmanager
def starts_on_both_nodes(node: FakeNode) -> Iterator[None]:
    node.drbd("web2", SECONDARY)
    node.facts({"peer/local/running/web2": "", "peer/drbd/web2": PRIMARY})
    with node.qemu():
        yield


def outdated(node: FakeNode) -> None:
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")


def frozen(node: FakeNode) -> None:
    """The peer died, and both copies were the same."""
    node.links(DEAD)
    node.facts({"even/web1": ""})
    node.drbd("web1", FROZEN)


def split_brain(node: FakeNode) -> None:
    node.drbd("web1", "StandAlone Secondary/Unknown UpToDate/DUnknown r", oos=2048)
    node.ahead("web1").touch()
    put(node.lib / "split-brain/web1", "")


def migration_succeeds(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    node.drbd("web1", PRIMARY)
    there = node.run / "peer/local/running"
    node.answer("systemctl", "--no-block", f"mkdir -p {there}; touch {there}/web1; rm {node.run}/local/outgoing/web1")


def equal_copies(node: FakeNode) -> None:
    """DRBD's comparison finds no difference."""
    node.volumes("web1", {0: 1 << 20}, 11)
    make_healthy(node)
    program(node, "ssh", LOG_IN)
    (node.base / "kmsg").touch()
    done = "6,1,1,-;drbd web1/0 drbd11: Online verify done (total 1 sec; paused 0 sec; 4 K/sec)"
    node.answer("drbdadm", "--", f"echo '{done}' >> {node.base}/kmsg")


def has_secret(node: FakeNode) -> None:
    put(node.etc / "secret", "0123456789abcdef" * 4)
    (node.etc / "secret").chmod(0o600)


# What is monitored


def guest_failed(node: FakeNode) -> None:
    node.facts({"local/failed/web1": ""})


def badly_installed(node: FakeNode) -> None:
    node.answer("systemctl", "show", SYSTEMCTL_SHOW.replace("echo enabled", "echo disabled"))
    node.answer("ip", "-json", "exit 1")


def no_guests(node: FakeNode) -> None:
    for file in node.etc.glob("vm/*.conf"):
        file.unlink()


def bad_configuration(node: FakeNode) -> None:
    put(node.etc / "kisscluster.conf", "cluster = demo")


def has_journal(node: FakeNode) -> None:
    sample = ROOT / "tests/samples/journal"
    script = f'case "$*" in *list-boots*) head -n 1 {sample} ;; *) tail -n +2 {sample} | tac ;; esac'
    program(node, "journalctl", script)
    program(node, "ssh", 'for line; do :; done; exec sh -c "$line"')


def on_mains(node: FakeNode) -> None:
    with_ups(node, "OL", peer="mains primary 1.0 wakes room")


def drill_passed(node: FakeNode) -> None:
    put(node.lib / "words/drilled", f"no 2 {int(time.time()) - 60} 4.1")
    node.facts({"drill.outcome": "0 the drill has passed"})


@contextmanager
def much_to_report(node: FakeNode) -> Iterator[None]:
    """Many keys appear only with a UPS, a drill, nightly jobs, a resync, a volume group, or a guest at work."""
    node.volumes("web1", {0: 1 << 20}, 11)
    on_mains(node)
    drill_passed(node)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {node.base}/store\n{conf.read_text()}")
    for kind in ("backup", "compare", "prove"):
        put(node.lib / f"past/{kind}/web1", f"{int(time.time()) - 60} {node.base}/store/web1_2026-12-21_020000")
    node.drbd("web1", "SyncSource Primary/Secondary UpToDate/Inconsistent r", oos=768000)
    node.progress("web1", "25.1% (768000/1024000)K", "0:00:15 speed: 51,200 (50,112) K/sec")
    program(node, "vgs", f"echo '  vg0|{500 << 30}'")
    of_peer = {"vms": [{"name": "web2", "addresses": ["192.0.2.32"]}]}
    program(node, "ssh", f"{LOG_IN}; echo '{json.dumps(of_peer)}'")
    with busy_guest(node, "web1"):
        yield


# A guest's QEMU and its backups


@contextmanager
def serial_port(node: FakeNode) -> Iterator[None]:
    def serve() -> None:
        with suppress(OSError), listener.accept()[0] as port:
            port.recv(1)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(vm_folder(node) / "serial"))
        listener.listen(1)
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield
        listener.shutdown(socket.SHUT_RDWR)
        thread.join(TIMEOUT)


@contextmanager
def real_guest(node: FakeNode) -> Iterator[None]:
    """The folder `store` takes its backups."""
    require("namespaces")
    with closing(Site(node, "folder")):
        yield


@contextmanager
def backed_up(node: FakeNode) -> Iterator[None]:
    require("namespaces")
    with closing(Site(node, "ssh")) as site:
        done = node.call("kc-backup", "web1")
        assert done.returncode == 0, done.stderr
        site.stop()
        yield


def bootable_backup(node: FakeNode) -> None:
    require("namespaces")
    Backup(node)


@contextmanager
def guest_on_drbd(node: FakeNode) -> Iterator[None]:
    require("namespaces")
    node.echo_flags()
    with drbd_guest(node):
        yield


@contextmanager
def has_snapshot(node: FakeNode) -> Iterator[None]:
    with guest_on_drbd(node):
        take_snapshot(node)
        yield

"""The processor time of an idle node: its heartbeat, and each command as often as its timer starts it."""

from __future__ import annotations

import os
import re
import secrets
import shutil
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

from kisscluster.base.config import load
from kisscluster.base.run import SYSTEM_PATH
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import expected_fingerprint
from kisscluster.cluster.observe.state_files import LocalNode
from tests.bench.processor_time import process_seconds
from tests.cli.node import FakeNode, put
from tests.lab.net import Net
from tests.lab.pair import NODES, STORAGE, wait
from tests.lab.setup import RESOURCE, kisscluster_conf

UNITS = Path(__file__).resolve().parents[2] / "systemd"
SPAN, CALLS = 20.0, 9
NULL = [(os.POSIX_SPAWN_OPEN, number, os.devnull, os.O_RDWR, 0) for number in range(3)]
IN_NODE1 = "nsenter", "--net=/run/netns/node1", "--"
QUERIES = "nft --stateless --terse list", "systemctl show"  # by each kc-notify


def idle(count: int) -> dict[str, float]:
    """Each program's share of a processor, with that many guests. Half of them run on this node."""
    net = Net()
    for node in NODES:
        net.plug_veth(node)
    with TemporaryDirectory() as base, ExitStack() as stack:
        stack.callback(net.close)
        secret = secrets.token_hex(32)
        nodes = {node: _node(Path(base) / node, node, count, secret) for node in NODES}
        for vm in _guests(count)["node1"]:
            stack.enter_context(nodes["node1"].qemu(vm=vm))
        beating = {node: _heartbeat(stack, node, files) for node, files in nodes.items()}
        links, mirrored = nodes["node1"].run / "links", nodes["node1"].run / f"even/web{count}"
        wait(lambda: mirrored.exists() and "steady=yes" in links.read_text(), 60, "the pair is healthy")
        out = {}
        for timer in sorted(UNITS.glob("*.timer")):
            if not timer.is_symlink():
                found = re.search(r"^OnUnitInactiveSec=(\d+)s$", timer.read_text(), re.M)
                assert found, timer
                for program in ("kc-quorum", timer.stem) if timer.stem == "kc-failover" else (timer.stem,):
                    out[program] = _spent(nodes["node1"], program) / int(found[1])
        assert b"kisscluster" in subprocess.check_output([*IN_NODE1, f"{base}/node1/real/nft", "list", "tables"])
        before = process_seconds(beating["node1"])
        time.sleep(SPAN)                                  # the span that is measured
        return {"kc-heartbeat": (process_seconds(beating["node1"]) - before) / SPAN, **out}


def _guests(count: int) -> dict[str, list[str]]:
    return {node: [f"web{index}" for index in range(1, count + 1) if NODES[(index + 1) % 2] == node] for node in NODES}


def _node(base: Path, name: str, count: int, secret: str) -> FakeNode:
    node, text, here = FakeNode(base), "", set(_guests(count)[name])
    put(node.etc / "kisscluster.conf", kisscluster_conf(settle=1))
    (node.etc / "secret").write_text(secret)
    (node.etc / "secret").chmod(0o600)
    for index in range(1, count + 1):
        vm = f"web{index}"
        put(node.etc / f"vm/{vm}.conf", f"node = {NODES[(index + 1) % 2]}\nmemory = 64\ncpus = 1\nbridge = br0")
        volume = f"  volume 0 {{ device minor {10 + index}; disk /dev/vg0/{vm}; meta-disk internal; }}"
        resource = RESOURCE.format(vm=vm, volumes=volume, port=7790 + index,
                                   address1=STORAGE["node1"], address2=STORAGE["node2"])
        put(base / f"root/etc/drbd.d/{vm}.res", resource)
        roles = "Primary/Secondary" if vm in here else "Secondary/Primary"
        text += f"{10 + index:4}: cs:Connected ro:{roles} ds:UpToDate/UpToDate C r-----\n"
        text += "    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0\n"
        (node.base / "by-res" / vm).mkdir(exist_ok=True)
        link = node.base / "by-res" / vm / "0"
        link.unlink(missing_ok=True)
        link.symlink_to(f"../../../drbd{10 + index}")
    (base / "real").mkdir()
    for program in ("ip", "nft"):
        (base / "real" / program).symlink_to(shutil.which(program, path=SYSTEM_PATH) or program)
    node.facts({f"local/running/{vm}": "" for vm in here})
    put(node.base / "proc", f"version: 8.4.11 (api:1/proto:86-101)\n{text}")
    return node


def _environment(node: FakeNode, name: str) -> dict[str, str]:
    return {**node.environment(), "KC_NODE": name}


def _heartbeat(stack: ExitStack, name: str, node: FakeNode) -> int:
    argv = ["nsenter", f"--net=/run/netns/{name}", "--", *node.argv("kc-heartbeat")]
    daemon = subprocess.Popen(argv, env=_environment(node, name), stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(daemon.wait)
    stack.callback(daemon.kill)
    return daemon.pid


def _spent(node: FakeNode, command: str) -> float:
    """Seconds of a processor for a call that finds nothing to do; the median, because these machines are noisy."""
    for name in (command, "kc-quorum", "kc-failover", "kc-housekeeping"):    # the first runs have work to do
        _call(node, name)
    with mock.patch.dict(os.environ, _environment(node, "node1")):
        place = LocalNode(State(str(node.run)), State(str(node.lib)), load(str(node.etc / "kisscluster.conf")))
        put(node.run / "rehearsed", expected_fingerprint(place))           # or each tick would start one
    _call(node, command)
    node.called()
    out = statistics.median(_call(node, command) for _ in range(CALLS))
    done = [line for line in node.called() if not line.startswith(QUERIES)]
    assert not done, f"it had something to do: {done[0]}"
    return out


def _call(node: FakeNode, command: str) -> float:
    argv, environment = node.argv(command), _environment(node, "node1")
    if command == "kc-housekeeping":  # it checks the closed ports, which costs more than a stub would
        argv = [*IN_NODE1, *argv]
        environment["PATH"] = f"{node.base}/real:{environment['PATH']}"
    used = os.wait4(os.posix_spawnp(argv[0], argv, environment, file_actions=NULL), 0)[2]
    return used.ru_utime + used.ru_stime


if __name__ == "__main__":
    for guests in map(int, sys.argv[1:] or ("2", "500")):
        for program, share in idle(guests).items():
            print(f"{guests} guests, {program}: {100 * share:.2f} %")

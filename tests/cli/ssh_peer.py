"""A peer on which a command can continue. A local shell plays ssh, and script(1) its terminal."""

from tests.cli.node import BIN, FakeNode, put
from tests.lab.host import require

SSH = """#!/bin/sh
for word; do host=$line line=$word; done
shell=/bin/bash
test -f "{base}/answers/ssh.$host" && . "{base}/answers/ssh.$host"
PATH={base}/peer:$PATH
case " $* " in *" -t "*) SHELL=$shell exec script --quiet --return --command "$line" /dev/null ;; esac
echo "a greeting from .bashrc"
exec setsid --wait $shell -c "$line"
"""
LAUNCHER = """#!/usr/bin/python3 -IS
import sys
sys.path.insert(0, "{lib}")
from kisscluster.base import cli
cli.CONFIG_FILE, cli.RUN_DIR = "{node.etc}/kisscluster.conf", "{node.run}"
from kisscluster.launch import run
{start}
"""


def add_peer(node: FakeNode, command: str, script: str = "") -> None:
    """On the peer, `command` records its call and runs `script`. Here it needs no --config, which names a file."""
    require("libraries")
    start = (BIN / command).read_text().splitlines()[-1]
    programs = {
        "bin/ssh": SSH.format(base=node.base),
        f"bin/{command}": LAUNCHER.format(lib=BIN.with_name("lib"), node=node, start=start),
        f"peer/{command}": f'#!/bin/sh\necho "node2: {command} $*" >> {node.log}\n{script}',
    }
    for name, text in programs.items():
        put(node.base / name, text)
        (node.base / name).chmod(0o755)

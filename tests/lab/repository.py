"""An apt repository as docs/install-by-hand.md describes it: its publisher, and a web server on the switch."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.lab import build, isolate, manual_steps
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, SWITCH

HOST = "apt.example.org"


def page_lines(page: str, heading: str) -> list[str]:
    return re.findall(r"^ {4}(.+)", manual_steps.section(page, heading), re.M)


CREATE_KEY, MAKE = page_lines("install-by-hand", "Publish")
*ADD_SOURCE, INSTALL = page_lines("install-by-hand", "Install with apt")


class Publisher:
    """A user with the page's key in a keyring of its own."""

    def __init__(self, top: Path) -> None:
        self.folder = top / "www/kisscluster"
        self.home = top / "gnupg"
        self.home.mkdir(mode=0o700)
        (self.home / "gpg.conf").write_text('batch\npinentry-mode loopback\npassphrase ""\n')
        self.check(CREATE_KEY)

    def run(self, line: str) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"GNUPGHOME": str(self.home), "MAKEFLAGS": "s", "LC_ALL": "C"}
        return subprocess.run(line, shell=True, cwd=build.CHECKOUT, env=environment, capture_output=True, text=True)

    def check(self, line: str) -> str:
        done = self.run(line)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def make_line(self, deb: Path, **variables: object) -> str:
        variables = {"REPOSITORY": self.folder, "DEB": deb, **variables}
        return f"{MAKE} {shlex.join(f'{name}={value}' for name, value in variables.items())}"

    def publish(self, *debs: Path) -> None:
        for deb in debs:
            self.check(self.make_line(deb))

    def close(self) -> None:
        self.check("gpgconf --kill gpg-agent")


@contextmanager
def served(publisher: Publisher, pair: ContainerPair) -> Iterator[None]:
    """Both nodes reach the repository by the page's address, and have no other package source."""
    server = [sys.executable, "-m", "http.server", "--bind", SWITCH, "--directory", str(publisher.folder.parent), "80"]
    with (publisher.home.parent / "http.log").open("ab") as log:
        process = isolate.spawn(pair.net.enter(*server), log)
    try:
        for node in NODES:
            prepare(pair, node)
        connect = f"socat -u /dev/null TCP:{HOST}:80"
        pair.wait(lambda: not pair.run("node1", connect, check=False).returncode, 20, "the web server answers")
        yield
    finally:
        process.kill()
        process.wait()


def prepare(pair: ContainerPair, node: str) -> None:
    pair.run(node, f"echo '{SWITCH} {HOST}' >> /etc/hosts && rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")


def type_line(pair: ContainerPair, node: str, line: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Type a line in root's home folder, and answer apt's question with yes."""
    done = pair.nodes[node].run(f"cd /root && {{ {line}\n}} 2>&1", 180, check, stdin="y\n")
    print(f"{node}# {line}\n{done.stdout}")
    return done


def add_source(publisher: Publisher, pair: ContainerPair, node: str) -> str:
    """Give the node the public key, and type the page's lines up to `apt update`."""
    pair.write(node, "/root/kisscluster.asc", (publisher.folder / "kisscluster.asc").read_text())
    return "".join(type_line(pair, node, line).stdout for line in ADD_SOURCE)


def installed(pair: ContainerPair) -> list[str]:
    """Each node's version of the package, or an empty text."""
    query = "dpkg-query --show --showformat '${Version}' kisscluster"
    return [pair.run(node, query, check=False).stdout for node in NODES]

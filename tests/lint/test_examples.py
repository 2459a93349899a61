"""What the documents show as an example is accepted by the commands."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.base.config import load, load_vm
from kisscluster.base.exits import Failure
from kisscluster.cluster.decide.drbd_config import OPTIONS
from tests.lab import container_root
from tests.lab.host import tool
from tests.lint.documents import DOCUMENTS, block, typed
from tests.lint.project import ROOT, text


@pytest.fixture(autouse=True)
def on_node1(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_NODE", "node1")


def uncommented() -> str:
    """The shipped example without its comment signs."""
    plain = re.sub(r"^# ?", "", text("etc/kisscluster/kisscluster.conf"), flags=re.M)
    return plain[plain.index("\ncluster") :]


BY_HAND = "docs/install-by-hand.md"
PAIRS: dict[str, Callable[[], str]] = {
    "shipped": uncommented,
    "install-by-hand": lambda: block(BY_HAND, "cluster  = demo"),
    "fencing": lambda: block("docs/fencing.md", "cluster  = demo"),
}
VMS: dict[str, Callable[[], str]] = {
    "install-by-hand": lambda: block(BY_HAND, "node   = node1"),
}


@pytest.mark.parametrize("name", PAIRS)
def test_each_example_of_kisscluster_conf_loads(name: str, tmp_path: Path) -> None:
    (tmp_path / "kisscluster.conf").write_text(PAIRS[name]())
    config = load(str(tmp_path / "kisscluster.conf"))
    assert (config.cluster, config.me.name, config.peer.name) == ("demo", "node1", "node2")


@pytest.mark.parametrize("name", VMS)
def test_each_example_of_a_guest_configuration_loads(name: str, tmp_path: Path) -> None:
    (tmp_path / "kisscluster.conf").write_text(PAIRS["install-by-hand"]())
    (tmp_path / "vm").mkdir()
    (tmp_path / "vm/web1.conf").write_text(VMS[name]())
    assert load_vm(load(str(tmp_path / "kisscluster.conf")), "web1").node == "node1"


def test_shipped_kisscluster_conf_is_refused_as_incomplete() -> None:
    with pytest.raises(Failure, match="not set up yet"):
        load(str(ROOT / "etc/kisscluster/kisscluster.conf"))


def disk_options(document: str) -> list[str]:
    """The words of a DRBD resource, without what differs from guest to guest, and the options for speed."""
    source = text(document).replace("{{", "{").replace("}}", "}")
    source = re.sub(r"(c-max-rate|c-min-rate|c-fill-target|al-extents|max-buffers|csums-alg) .*?;", "", source)
    found = re.search(r"protocol C;(.*?)(?:volume [0{]|{volumes}|^}$)", source, re.S | re.M)
    assert found
    return found[1].split()


def test_drbd_options_are_the_same_in_the_manual_the_code_and_the_laboratory() -> None:
    assert disk_options(BY_HAND) == OPTIONS.split() == disk_options("tests/lab/setup.py")


# Reads lines of words as our commands do, and does nothing more
READ = """
import json, runpy, sys
sys.path.insert(0, "/mnt/lib")
from kisscluster import launch
from kisscluster.base.cli import Command
def run(module, main="main"):
    getattr(__import__("kisscluster." + module, fromlist=[main]), main)()
launch.run, Command.__call__ = run, lambda self: self.parser().parse_args() and 0
for sys.argv in json.load(sys.stdin):
    try:
        runpy.run_path("/mnt/bin/" + sys.argv[0])
    except SystemExit:
        print(*sys.argv)
"""


@pytest.mark.long
@pytest.mark.needs("namespaces")
def test_documented_command_lines_parse_with_the_newest_python() -> None:
    """test_documents.py asks the oldest."""
    tool("mmdebstrap")
    (root,) = container_root.layers(None)
    lines = [line for document in DOCUMENTS for line in typed(document) if line[0].startswith("kc-") and line[1:]]
    lines = [line[: line.index(">")] if ">" in line else line for line in lines]
    enter = f"mount --bind {ROOT} {root}/mnt && exec chroot {root} python3 -BIc"
    done = subprocess.run(["unshare", "--mount", "sh", "-c", f'{enter} "$0"', READ], input=json.dumps(lines), text=True,
                          capture_output=True, check=True)
    assert len(lines) > 100 and not done.stdout, done.stdout + done.stderr

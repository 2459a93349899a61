"""kc-status on configuration files that were edited on only one node."""

import os
import re
import shutil
import subprocess
import zlib
from pathlib import Path

import pytest

from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy

SSH = """\
#!/bin/sh
exec sh -c "$(printf %s "$3" | sed "s#{base}#{base}/peer#g")"
"""
SCP = """\
#!/bin/sh
for word; do set -- "$@" "$(printf %s "$word" | sed "s#^node2:#{base}/peer#")"; shift; done
exec cp "$@"
"""


def checksum_line(path: Path) -> str:
    return f"{zlib.crc32(path.read_bytes()):08x} {int(path.stat().st_mtime)}"


class EditedPair(FakeNode):
    """node1, with node2's configuration below peer/."""

    def __init__(self, base: Path) -> None:
        super().__init__(base)
        make_healthy(self)
        for name, text in (("ssh", SSH), ("scp", SCP)):
            (base / "bin" / name).write_text(text.format(base=base))
            (base / "bin" / name).chmod(0o755)
        self.there = base / f"peer{self.etc}"
        shutil.copytree(self.etc, self.there)

    def edit(self, folder: Path, file: str, old: str, new: str, ago: int) -> None:
        path = folder / file
        text = path.read_text()
        assert old in text
        path.write_text(text.replace(old, new))
        os.utime(path, (path.stat().st_atime, path.stat().st_mtime - ago))

    def exchange(self) -> None:
        """Let both nodes publish the checksums of their files."""
        files = {"all": "kisscluster.conf", "web1": "vm/web1.conf", "web2": "vm/web2.conf"}
        self.facts({"peer/local/config": "12345678"})
        for name, file in files.items():
            self.facts({f"peer/local/conffile/{name}": checksum_line(self.there / file)})
        self.settle()
        shown = {path.name: path.read_text().strip() for path in (self.run / "local/conffile").iterdir()}
        assert shown == {name: checksum_line(self.etc / file) for name, file in files.items()}

    def run_shell(self, command: str) -> None:
        subprocess.run(["bash", "-c", command], check=True, capture_output=True, env=self.environment())


@pytest.fixture
def pair(tmp_path: Path) -> EditedPair:
    return EditedPair(tmp_path)


@pytest.mark.parametrize("here", [True, False])
def test_status_offers_to_copy_the_newer_kisscluster_conf_to_the_other_node(pair: EditedPair, here: bool) -> None:
    """kc-configure does not write kisscluster.conf."""
    for folder, ago in ((pair.etc, 200), (pair.there, 100)):
        pair.edit(folder, "kisscluster.conf", "cluster", "# of old\ncluster", ago)
    pair.edit(pair.etc if here else pair.there, "kisscluster.conf", "cluster", "settle = 7\ncluster", 0)
    pair.exchange()
    shown = pair.call("kc-status").stdout
    file = f"{pair.etc}/kisscluster.conf"
    assert f"! pair: the nodes' configuration differs: {file} (newer on {'node1' if here else 'node2'}); " in shown
    assert "kc-configure" not in shown and "vm/web1.conf (" not in shown
    copy = f"scp -p {file} node2:{file}" if here else f"scp -p node2:{file} {file}"
    line = next(line for line in shown.splitlines() if line.endswith(copy))
    pair.run_shell(line)
    assert all("settle = 7" in (folder / "kisscluster.conf").read_text() for folder in (pair.etc, pair.there))


@pytest.mark.parametrize("defined", [True, False])
def test_status_offers_kc_configure_or_scp_for_a_guest_configuration_that_differs(
        pair: EditedPair, defined: bool) -> None:
    """kc-configure writes only the files that have a definition. The others must be copied."""
    pair.edit(pair.etc, "vm/web2.conf", "cpus = 1", "cpus = 2", 0)
    if defined:
        (pair.etc / "definitions/vm").mkdir(parents=True)
        (pair.etc / "definitions/vm/web2.yml").touch()
    pair.exchange()
    shown = pair.call("kc-status").stdout
    assert re.search(r"differs: \S+/vm/web2.conf \(newer on node1\); ", shown)
    copy = f"scp -p {pair.etc}/vm/web2.conf node2:{pair.etc}/vm/web2.conf\n"
    assert ("type kc-configure" in shown, copy in shown) == (defined, not defined), shown


def test_checksums_of_single_files_are_withdrawn_once_the_nodes_configurations_are_equal(pair: EditedPair) -> None:
    pair.exchange()
    pair.facts({"peer/local/config": (pair.run / "local/config").read_text().strip()})
    pair.settle()
    assert not list((pair.run / "local/conffile").iterdir())


def test_status_offers_both_kc_configure_and_scp_if_configurations_differ_and_the_peer_lists_no_files(
        pair: EditedPair) -> None:
    pair.facts({"peer/local/config": "12345678"})
    shown = pair.call("kc-status").stdout
    assert "the nodes' configuration differs; type kc-configure" in shown and "kisscluster.conf, with scp" in shown


def test_status_offers_scp_and_kc_adjust_for_a_drbd_resource_file_that_differs(pair: EditedPair) -> None:
    """kc-configure does not change resource files that were written by hand."""
    folder = pair.base / "root/etc/drbd.d"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "web1.res").write_text("resource web1 {}\n")
    pair.facts({"local/resources": "aaaaaaaa", "peer/local/resources": "bbbbbbbb"})
    pair.facts({"peer/local/resfile/web1": "00000000 9"})
    pair.settle()
    assert (pair.run / "local/resfile/web1").exists()
    shown = pair.call("kc-status").stdout
    file = f"{folder}/web1.res"
    assert f"{file} (newer on node1)" in shown and "kc-configure" not in shown
    assert f"; scp -p {file} node2:{file} && ssh node2 kc-adjust -v web1\n" in shown


def test_status_does_not_offer_to_copy_a_newer_file_that_has_an_error(pair: EditedPair) -> None:
    pair.edit(pair.etc, "vm/web1.conf", "memory", "memory", 100)
    pair.edit(pair.there, "vm/web1.conf", "memory", "memroy", 0)
    pair.exchange()
    copy = f"scp -p node2:{pair.etc}/vm/web1.conf"
    assert copy in pair.call("kc-status").stdout
    pair.facts({"peer/local/unready/web1": "web1.conf: section top, key memroy [edit]"})
    shown = pair.call("kc-status").stdout
    assert copy not in shown and "the newer file has an error" in shown

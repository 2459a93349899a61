"""kc-backup --all."""

import json
import os
import re
import socket
from pathlib import Path

import pytest

from kisscluster.backup.pair import save
from tests.cli.drbd_states import SECONDARY
from tests.cli.marks import needs_root
from tests.cli.node import LOG_IN
from tests.cli.small_pair import SmallPair

pytestmark = [pytest.mark.needs("qemu-system-x86_64"), needs_root]


def add_peers_guest(pair: SmallPair, answer: str) -> None:
    pair.create("web2", "order = 1")
    pair.node.drbd("web2", SECONDARY)
    pair.node.facts({"local/stopped/web2": None, "peer/local/running/web2": ""})
    pair.program("ssh", f'#!/bin/sh\ncase $* in *"kc-backup "*" web2"?) {LOG_IN}; {answer} ;; *) exit 255 ;; esac')


def test_all_backs_up_the_guests_of_both_nodes_except_those_without_a_store(pair: SmallPair, store: Path) -> None:
    add_peers_guest(pair, """echo '{"vm": "web2", "backup": "there"}'""")
    pair.create("web3", "backup = no")
    pair.must("kc-backup", "--all", "--dry-run")
    assert not os.listdir(store)
    made = json.loads(pair.must("kc-backup", "--all", "--json").stdout)["vms"]
    assert {one["vm"]: one["backup"] for one in made} == {"web1": str(*store.glob("web*")), "web2": "there"}
    assert {one["vm"]: one["node"] for one in made} == {"web1": "node1", "web2": "node2"}


def test_all_continues_after_a_failure_and_names_each_guest_without_a_backup(pair: SmallPair, store: Path) -> None:
    add_peers_guest(pair, "echo it hangs >&2; exit 69")
    pair.create("web3", "order = soon")
    done = pair.node.call("kc-backup", "--all")
    assert done.returncode == 69 and "it hangs" in done.stderr and "not backed up: web3, web2" in done.stderr
    assert sorted(name[:-18] for name in os.listdir(store)) == ["_pair-node1", "web1"]


@pytest.mark.parametrize("arguments", [[], ["--all", "web1"], ["--prune"]])
def test_backup_needs_either_a_guest_or_all(pair: SmallPair, arguments: list[str]) -> None:
    assert pair.node.call("kc-backup", *arguments).returncode == 2


def test_all_collects_the_warnings_of_both_nodes(pair: SmallPair) -> None:
    add_peers_guest(pair, """echo '{"vm": "web2", "warnings": ["web2: not frozen"]}'""")
    pair.create("web3", "backup_skip = 7")
    there, here = sorted(json.loads(pair.must("kc-backup", "--all", "--json").stdout)["warnings"])
    assert there == "web2: not frozen" and here.startswith("web3: key backup_skip, value 7")


def test_dry_run_names_the_deletions_of_both_nodes_and_of_the_saved_pair(
        pair: SmallPair, store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pair.configure("backups = 1")
    pair.must("kc-backup", "--all")
    first = set(store.iterdir())
    pair.must("kc-backup", "--pair")
    monkeypatch.setattr(save, "KEPT", save.KEPT._replace(keep=1, periods=()))
    add_peers_guest(pair, "echo {}")
    ssh = (pair.node.base / "bin/ssh").read_text()
    pair.program("ssh", ssh.replace(" in ", f' in *"web2 --dry-run"?) {LOG_IN}; echo would delete /there >&2 ;; ', 1))
    named = re.findall("would delete (.*)", pair.must("kc-backup", "--all", "--dry-run").stderr)
    assert set(map(Path, named)) == {*first, Path("/there")} and first < (before := set(store.iterdir()))
    pair.must("kc-backup", "--all")
    assert before - set(store.iterdir()) == first


def test_end_of_a_typed_backup_is_logged(pair: SmallPair, store: Path) -> None:
    path = pair.node.base / "root/dev/log"
    path.parent.mkdir(parents=True, exist_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as log:
        log.bind(str(path))
        pair.must("kc-backup", "web1")
        assert log.recv(4096).decode() == f"<29>kc-backup: web1: backed up to {next(store.glob('web1_*'))}"
        pair.program("qemu-img", "#!/bin/sh\nexit 1")
        assert pair.node.call("kc-backup", "web1").returncode
        assert log.recv(4096).startswith(b"<29>kc-backup: web1: kc-backup has failed: ")

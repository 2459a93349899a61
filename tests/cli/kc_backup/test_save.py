"""What the store gets of the pair itself."""

import io
import os
import subprocess
import tarfile
import time
from pathlib import Path

import pytest

from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put
from tests.cli.small_pair import SmallPair
from tests.cli.stores import Site

pytestmark = [pytest.mark.needs("qemu-system-x86_64"), needs_root]


def unpacked(data: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        return {one.name: file.read() for one in archive if (file := archive.extractfile(one))}


def commit(node: FakeNode, text: str) -> None:
    put(node.etc / "definitions/vm/web1.yml", text)
    line = "git init -q && git add -A && git -c user.name=a -c user.email=a@example.org commit -qm change"
    subprocess.run(line, shell=True, cwd=node.etc / "definitions", check=True)


def test_store_that_is_not_encrypted_gets_no_secret(pair: SmallPair, store: Path) -> None:
    node, extra = pair.node, "-object secret,id=a,data=hunter2"
    node.configure(fence="true -P hunter2")
    pair.configure(f"backup = {store}  # hunter2")
    pair.create("web1", f'extra = "{extra}"')
    for file in ("secret", "backup.password", "restic.env", "notify.d/chat", "../root/etc/network/interfaces"):
        put(node.etc / file, "KEY=hunter2")
    put(node.etc / "definitions/defaults.yml", f"extra: {extra}")
    commit(node, "backup: restic:rest:https://me:hunter2@nas.example/")
    commit(node, "memory: 64  # Kennwort: hunter2")
    pair.must("kc-backup", "--nightly", "web1")
    pair.must("kc-backup", "--pair")
    files = unpacked(next(store.glob("*/files.tar.gz")).read_bytes())
    files |= {str(file): file.read_bytes() for file in store.glob("*/*")}
    assert not [name for name, data in files.items() if b"hunter2" in data] and "definitions.bundle" not in files
    assert {b"definitions.bundle", b"etc/kisscluster/notify.d/chat"} <= set(files["left-out.txt"].split())
    assert files["etc/kisscluster/definitions/vm/web1.yml"] == b"memory: 64\n"
    assert b"id=a,data=***" in files["etc/kisscluster/vm/web1.conf"]
    assert b"ping = 192.0.2.1" in files["etc/kisscluster/kisscluster.conf"]


@pytest.mark.parametrize("kind", ["restic"])
def test_repository_gets_the_hooks_but_neither_the_secret_nor_its_own_password(site: Site) -> None:
    for file in ("secret", "notify.d/chat"):
        put(site.node.etc / file, "hunter2")
    assert site.node.call("kc-backup", "--pair").returncode == 0
    site.restic("restore", "latest", "--target", str(site.node.base))
    saved = unpacked((site.node.base / "_pair-node1.tar").read_bytes())
    [files] = (unpacked(data) for name, data in saved.items() if name.endswith("files.tar.gz"))
    assert [name for name, data in files.items() if b"hunter2" in data] == ["etc/kisscluster/notify.d/chat"]
    assert "etc/kisscluster/backup.password" not in files


@pytest.mark.parametrize("kind", ["restic"])
def test_saved_history_of_the_definitions_can_be_cloned(site: Site) -> None:
    for memory in (64, 128):
        commit(site.node, f"memory: {memory}")
    assert site.node.call("kc-backup", "--pair").returncode == 0
    site.restic("restore", "latest", "--target", str(site.node.base))
    line = ("tar -xOf _pair-node1.tar --wildcards '*/files.tar.gz' | tar -xz definitions.bundle && "
            "git clone -q definitions.bundle new && git -C new show HEAD~:vm/web1.yml")
    assert subprocess.check_output(line, shell=True, cwd=site.node.base) == b"memory: 64\n"


@pytest.mark.clock(None)
def test_pair_is_saved_by_day_when_its_guests_change_but_not_before_it_has_one(tmp_path: Path, store: Path) -> None:
    pair = SmallPair(tmp_path, store)
    pair.configure(f"backup_at = {time.strftime('%H:%M', time.localtime(time.time() + 7200))}")
    for count, vm in enumerate(("web1", "web2", "web3")):
        pair.must("kc-night")
        assert len(os.listdir(store)) == count
        pair.create(vm)

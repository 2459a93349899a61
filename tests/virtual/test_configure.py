"""The planner's steps on the kernel's DRBD and on LVM. The cluster is not started, so no guest changes its disks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from kisscluster.cluster.decide.drbd_config import LAST_WORD
from tests.lab import package, playbook, setup, virtual
from tests.lab.pair import NODES
from tests.lab.playbook import Step, kind
from tests.lab.virtual import VirtualPair

SLOW = 900.0  # seconds
DEFAULTS = "node: node2\nmemory: 32\ncpus: 1\nbridge: br0\npool: vg1\n"
IMPORT = "disks: [1M, 1M]\nimport: [{file: /srv/0, format: raw}, {file: /srv/1, format: raw}]\n"
# The steps of each node for a guest with two images
STEPS = {
    "node1": "Mark CreateDisk CreateDisk Attach NoteEqual NoteEqual Mark Permit Define".split(),
    "node2": ("Mark CreateDisk CreateDisk Attach Mirror CopyPiece CopyPiece "
              "NoteEqual NoteEqual Mark Permit Define").split(),
}


class Site:
    def __init__(self, nodes: VirtualPair, folder: Path) -> None:
        self.nodes, self.folder = nodes, folder
        (folder / "vm").mkdir(parents=True)
        (folder / "defaults.yml").write_text(DEFAULTS)

    def define(self, name: str, text: str) -> None:
        (self.folder / f"vm/{name}.yml").write_text(text)

    def ask(self, node: str, verb: str, request: object) -> dict[str, Any]:
        return playbook.ask_node(self.nodes, SLOW * self.nodes.slowdown, node, verb, request)

    def play(self, ask: Callable[..., dict[str, Any]] | None = None) -> playbook.Run:
        with ThreadPoolExecutor(len(NODES)) as pool:
            return playbook.play(ask or self.ask, NODES, self.folder, each=pool.map)

    def apply(self) -> list[str]:
        done = self.play()
        assert not done.errors
        return [line.removesuffix(", does not run yet: see kc-status") for line in done.lines]

    def assert_whole(self, names: list[str], disks: list[str]) -> None:
        """Each guest is defined and mirrored, and each of its disks has its image on both nodes."""
        same = " && ".join(f"busybox cmp -n 1048576 /srv/{int(disk.endswith('.1'))} /dev/vg1/{disk}" for disk in disks)
        self.nodes.both(f"echo 1 > /proc/sys/vm/drop_caches && {same} && ! ls /var/lib/kisscluster/import.*", SLOW)
        self.nodes.both(" && ".join(f"test -e /etc/kisscluster/vm/{name}.conf" for name in names))
        for node in NODES:
            states = [line.split()[1:4] for line in self.nodes.read(node, "/proc/drbd").splitlines() if " ro:" in line]
            assert {" ".join(state) for state in states} == {"cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate"}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with (
        mock.patch.object(VirtualPair, "disks", {**VirtualPair.disks, "spare": 128}),
        virtual.booted_pair(package.deb(), slower=2) as nodes,  # DRBD gives its peer half a second to answer
    ):
        for node in NODES:
            nodes.write(node, setup.CONFIG, setup.kisscluster_conf())
        nodes.both("vgcreate -s 1M vg1 /dev/vdd && for n in 0 1; do yes image$n | head -c 1M > /srv/$n; done", SLOW)
        yield Site(nodes, tmp_path_factory.mktemp("site") / "definitions")


@pytest.mark.hours
def test_configure_enlarges_renames_and_removes_guests_on_real_drbd_and_lvm(site: Site) -> None:
    for name in "abc":
        site.define(name, IMPORT)
    site.apply()
    site.define("a", "disks: [3M, 1M]\n")
    assert site.apply() == ["a: disk 0 grown to 3M"]
    site.define("a", "disks: [3M, 1M, 1M]\n")
    (site.folder / "vm/b.yml").unlink()
    site.define("shop", f"{IMPORT}was: b\n")
    site.define("c", "state: absent\n")
    assert site.apply() == [
        "a: new empty disk 2",
        "c: removed, its disks are kept",
        "shop: renamed from b, stays stopped until: kc-vm-start shop",
    ]
    site.nodes.both("lvextend --size +1M vg1/c", SLOW)  # its meta-data are no longer at its end
    site.define("c", IMPORT.replace("1M, ", "2M, "))
    assert site.apply() == ["c: created on its existing disks"]
    site.assert_whole(["a", "shop", "c"], ["a", "a.1", "b", "b.1", "c", "c.1"])
    assert not site.play().rounds
    site.define("a", "disks: [3M, 1M, 200M]\n")
    site.define("shop", "state: absent\nremove_disks: true\n")
    done = site.play()
    site.define("a", "disks: [3M, 1M, 1M]\n")
    assert "node1: volume group vg1 has " in done.errors[0]
    assert done.lines == ["shop: removed, /dev/vg1/b deleted, /dev/vg1/b.1 deleted"]
    assert [text.split() for text in site.nodes.both("lvs --noheadings -o lv_name vg1", SLOW)] == [
        ["a", "a.1", "a.2", "c", "c.1"]
    ] * 2


# As an earlier release has left it: the device is a multiple of 256 KiB, and a resync has skipped its end
BAD_DEVICE = (7004 << 20) - LAST_WORD
END = f"bs={LAST_WORD} count=1 status=none"
QEMU = ("mkdir -p /run/kisscluster/vm/old && qemu-system-x86_64 -M none -display none -daemonize -pidfile /run/old.pid "
        "-qmp unix:/run/kisscluster/vm/old/qmp,server=on,wait=off "
        "-qmp unix:/run/kisscluster/vm/old/monitor,server=on,wait=off "
        "-blockdev host_device,node-name=disk0,cache.direct=on,filename=/dev/drbd/by-res/old/0")


@pytest.mark.hours
def test_disk_of_a_bad_size_is_enlarged_once_its_ends_are_equal(site: Site) -> None:
    nodes, place = site.nodes, BAD_DEVICE // LAST_WORD - 1
    nodes.both("truncate -s 8G /srv/pv && vgcreate vg2 $(losetup --find --show /srv/pv)", SLOW)
    site.define("old", "disks: [6900M]\npool: vg2\n")
    site.apply()
    nodes.both("lvextend --size 7004M vg2/old", SLOW)
    nodes.run("node1", f"drbdadm primary old && drbdadm -- --assume-clean resize old && {QEMU}", SLOW)
    for node in NODES:
        nodes.run(node, f"yes {node} | dd of=/dev/vg2/old seek={place} iflag=fullblock oflag=direct {END}", SLOW)
    read_end = f"dd if=/dev/vg2/old skip={place} iflag=direct {END} | cksum"
    size = "cat /sys/class/block/$(basename $(realpath /dev/drbd/by-res/old/0))/size"
    running, stale = nodes.both(read_end, SLOW)
    assert running != stale and int(nodes.run("node1", size).stdout) * 512 == BAD_DEVICE

    site.define("old", "disks: [7000M]\npool: vg2\n")
    assert "its copies differ there" in site.play().errors[0]
    # The effect of kc-compare --mend, which needs a running guest
    nodes.run("node1", f"dd if=/dev/vg2/old of=/dev/drbd/by-res/old/0 skip={place} seek={place} iflag=direct "
                       f"oflag=direct {END}", SLOW)
    assert nodes.both(read_end, SLOW) == [running, running]
    assert site.apply() == ["old: disk 0 grown to 7040M"]
    assert nodes.both(read_end, SLOW) == [running, running]
    (grown,) = {int(sectors) * 512 for sectors in nodes.both(size)}
    in_qemu = nodes.run("node1", "kc-monitor old qmp query-named-block-nodes", SLOW).stdout
    assert grown % LAST_WORD and str(grown) in in_qemu
    assert '"running": true' in nodes.run("node1", "kc-monitor old qmp query-status", SLOW).stdout
    assert not site.play().rounds
    nodes.run("node1", "kill $(cat /run/old.pid) && until drbdadm secondary old; do sleep 1; done", SLOW)


def test_image_import_interrupted_at_any_step_is_finished_by_the_next_run(site: Site) -> None:
    """There is one guest for each step of each node. Guests do not depend on each other, so they share the runs."""
    stops = {f"{node}-{number}": (node, number) for node in NODES for number in range(len(STEPS[node]))}
    seen: dict[tuple[str, str], list[str]] = {}

    def ask(node: str, verb: str, request: list[Step]) -> dict[str, Any]:
        if verb != "take":
            return site.ask(node, verb, request)
        todo, stopped = [], list[str]()
        for step in request:
            steps = seen.setdefault((step["guest"], node), [])
            if stops[step["guest"]] != (node, len(steps)):
                steps.append(kind(step))
                todo.append(step)
            elif step["guest"] not in stopped:
                stopped.append(step["guest"])
                if kind(step) == "CopyPiece":  # as a kill leaves it
                    site.nodes.run(node, f"drbdadm primary {step['guest']}", SLOW)
        answer = site.ask(node, verb, todo) if todo else {"errors": []}
        assert not answer["errors"]
        return answer | {"errors": [[guest, f"{guest} is stopped"] for guest in stopped]}

    for name in stops:
        site.define(name, IMPORT)
    assert sorted(site.play(ask).errors) == sorted(f"{name} is stopped" for name in stops)
    assert all(seen[name, node] == STEPS[node][:number] for name, (node, number) in stops.items())
    site.apply()
    site.assert_whole(list(stops), [f"{name}{suffix}" for name in stops for suffix in ("", ".1")])
    assert not site.play().rounds

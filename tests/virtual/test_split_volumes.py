"""kc-resolve for guests with several volumes, on a whole pair; and that pair during its upgrade."""

import base64
from functools import partial
from itertools import product

import pytest

from tests.lab import healthy_pair, package, virtual
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, has_all_writes, other

pytestmark = pytest.mark.hours
CROSSING = "ef8c5f74"  # 0.8, whose kc-resolve could leave volumes of both copies
LAST = package.RELEASED[-1]
SLOW = 120  # seconds of the nodes
BLOCK, PLACE = 4096, 100
IDLE = virtual.SEVERAL - 1


class Site:
    def __init__(self, pair):
        self.pair, self.splits = pair, 0
        self.written = {}  # by node and guest: a block of each volume, as it was at the end of the split
        pair.both("systemctl enable --now ssh.service", SLOW)

    def type(self, node, line, status=0):
        done = self.pair.run(node, line, SLOW * self.pair.slower, check=False)
        print(f"{node}# {line}\n{done.stdout}{done.stderr}")
        assert status in (None, done.returncode), done
        return done.stdout + done.stderr

    def wait(self, condition, what):
        self.pair.wait(condition, SLOW * self.pair.slower, what)

    def until(self, line, nodes=NODES):
        for node in nodes:
            self.type(node, f"until {line}; do sleep 2; done > /dev/null 2>&1")

    def blocks(self, node, vm):
        return [self.pair.data(node, vm, volume)[PLACE * BLOCK:][:20] for volume in range(virtual.SEVERAL)]

    def await_health(self):
        self.until("cd /run/kisscluster; ls even/web1 even/web2 && grep -q steady=yes links && kc-status -q")

    def split(self, losers):
        """Only the node that is to lose writes the last volume. So DRBD itself would choose that node for it."""
        self.await_health()
        self.splits += 1
        self.pair.net.part("production", True)
        self.pair.cable("node1", "storage", False)
        self.until("test $(grep -c 'ro:Primary/Unknown.* r-' /proc/drbd) = 6")
        for node in NODES:
            for vm in VMS:
                self.wait(partial(virtual.counts, self.pair, vm, node), f"{vm} runs on {node}")
                for volume in range(virtual.SEVERAL if node == losers[vm] else IDLE):
                    self.pair.run(node, f"echo {node} {self.splits} | dd of=/dev/drbd/by-res/{vm}/{volume} "
                                        f"bs={BLOCK} seek={PLACE} conv=sync oflag=direct")
                self.written[node, vm] = self.blocks(node, vm)
        self.pair.net.part("production", False)
        self.until("test $(grep -c ro:Primary /proc/drbd) = 3")
        self.pair.cable("node1", "storage", True)
        self.until("grep -q storage=up /run/kisscluster/links")

    def resolve(self, typed, vm, kept):
        self.type(typed, f"kc-resolve {vm} --keep {kept} --yes")
        self.until(f"! drbdadm dstate {vm} | grep -qv UpToDate/UpToDate")
        self.wait(partial(self.pair.has_equal_copies, vm), "equal copies")

    def keep(self, typed, vm, kept):
        self.resolve(typed, vm, kept)
        assert [self.blocks(node, vm) for node in NODES] == 2 * [self.written[kept, vm]]

    def refuses(self, typed, vm, kept, why):
        state = partial(self.pair.both, "ls /var/lib/kisscluster/ahead /run/kisscluster/local/running")
        before = state(), self.blocks(other(kept), vm)
        assert f"--keep {kept}" not in self.type(typed, f"kc-resolve {vm}", 1)
        assert why in self.type(typed, f"kc-resolve {vm} --keep {kept} --yes", 107)
        assert (state(), self.blocks(other(kept), vm)) == before

    def upgrade(self, node, deb):
        self.pair.write(node, "/root/new", base64.b64encode(deb.read_bytes()).decode())
        self.type(node, "base64 -d /root/new > /root/new.deb && dpkg --force-confold -i /root/new.deb && sync")
        version = self.type(node, "dpkg-query -Wf '${Version}' kisscluster").strip()
        self.until(f"grep -qxF {version} /run/kisscluster/peer/local/version", [other(node)])
        self.until("grep -q starting=no /run/kisscluster/links")


def site_of(shared, commit):
    return Site(shared.replace(lambda: healthy_pair.boot(package.released(commit))))


def test_all_volumes_get_the_chosen_copy_for_either_node_typed_on_either_node(shared):
    """Each round keeps one guest's copy at home, and the other's away from home."""
    site = Site(shared.take())
    shared.spoiled = True
    for stopped, kept in product((False, True), NODES):
        site.split(dict.fromkeys(VMS, other(kept)))
        for vm, typed in zip(VMS, (kept, other(kept)), strict=True):
            if stopped:
                site.type(VMS[vm].home, f"kc-vm-stop {vm}")
            site.keep(typed, vm, kept)
            if stopped:
                site.type(VMS[vm].home, f"kc-vm-start {vm}")
    site.await_health()


@pytest.mark.rare
def test_disk_that_hangs_in_a_failover_until_the_peer_returns_needs_a_choice_and_loses_no_write(shared):
    """Only the first volume becomes primary, so DRBD wants to resync the others from the peer."""
    site = Site(shared.replace(lambda: healthy_pair.boot(emulated=True, hang_timeout=36)))
    pair = site.pair
    pair.both("sync")
    pair.power_off("node1")
    pair.hang_disks("node2", "web1", True)
    boots = pair.boots("node2")
    site.until("kc-status | grep -F '[hung]'", ["node2"])
    confirmed = pair.acknowledged("web1")
    pair.power_on("node1")
    site.until("! drbdadm dstate web2 | grep -qv UpToDate/UpToDate", ["node1"])  # node2's drbdadm waits for the disk
    site.until("drbdadm cstate web1 | grep -q ^WF", ["node1"])
    site.until("! pgrep -f 'drbdadm primary [w]eb1'", ["node2"])
    pair.hang_disks("node2", "", False)
    site.until("kc-status | grep -F '[split]'")
    assert "waits until you choose a copy" in site.type("node2", "kc-status", None)
    assert pair.acknowledged("web1") == confirmed
    assert "--keep node2" in site.type("node2", "kc-resolve web1", 1)
    site.resolve("node2", "web1", "node2")
    site.await_health()
    site.wait(lambda: pair.acknowledged("web1") > confirmed, "web1 writes again")
    assert has_all_writes(pair) and pair.boots("node2") == boots


@pytest.mark.rare
def test_volumes_that_an_old_release_has_crossed_end_with_the_copy_that_was_chosen(shared):
    old = site_of(shared, CROSSING)
    chosen = {"web1": "node2", "web2": "node1"}
    old.split({vm: other(kept) for vm, kept in chosen.items()})
    for vm, kept in chosen.items():
        old.type(other(kept), f"kc-vm-stop {vm}")
        old.type(other(kept), f"kc-resolve {vm} --keep {kept} --yes")
        old.until(f"drbdadm dstate {vm}/{IDLE} | grep -q ^Outdated", [kept])
    for deb, node in product((package.released(LAST), package.deb()), NODES):
        old.upgrade(node, deb)
    old.keep("node1", "web1", "node2")
    old.until("test ! -e /var/lib/kisscluster/ahead/web1")  # it ends a moment after the resync
    for typed in NODES:
        old.refuses(typed, "web2", "node2", "not whole")
    old.keep("node1", "web2", "node1")
    old.await_health()


def test_upgrade_restarts_no_guest_and_either_node_can_reboot_half_way(shared):
    old = site_of(shared, LAST)
    pair = old.pair
    for vm, facts in VMS.items():
        mark(pair, facts.home, vm)
    old.upgrade("node1", package.deb())
    for node in NODES:
        old.await_health()
        boots = pair.boots(node)
        old.type(node, "systemctl --no-block reboot", None)
        old.wait(lambda node=node, boots=boots: pair.boots(node) > boots, f"{node} boots")
        pair.booted(node)
    old.await_health()
    old.upgrade("node2", package.deb())
    old.await_health()
    assert all(marked(pair, pair.dots(vm).last().node, vm) for vm in VMS) and has_all_writes(pair)

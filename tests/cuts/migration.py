"""Both nodes lose power at a chosen moment of a migration or a stop. The mirror flushes slowly."""

from __future__ import annotations

import re
import time

from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS
from tests.cuts import judge
from tests.cuts.cutting import FLAGS, PRIMARY
from tests.cuts.site import PATIENCE, Finding, Site
from tests.lab import setup
from tests.lab.pair import NODES, VMS, other
from tests.lab.progress import report_progress

VM = "web1"
FLUSH = 2.0  # seconds, on the nodes' clocks
BLOCK, UNBLOCK = "ip rule add pref 9 iif lo ipproto tcp {} unreachable", "ip rule delete pref 9"


def before_handover(site: Site) -> None:
    """The guest's last flush has ended only on the sender."""
    sender, receiver = _begin(site)
    _cut_after_a_flush(site, receiver)
    _recover(site, sender)


def at_handover(site: Site) -> None:
    """The sender has just demoted its disk, so no resync would cover its last writes."""
    sender, receiver = _begin(site)
    _flush_slowly(site, receiver)
    site.run(receiver, UNBLOCK)
    site.wait(lambda: not site.copy(sender, VM, FLAGS, 1)[0] & PRIMARY, "the sender's demotion", 0.005)
    site.nodes.power_off(*NODES)
    if differing := site.differences(VM):
        raise Finding(f"the copies of {VM} differ in {len(differing)} blocks")
    for node in NODES:
        site.nodes.switch_on(node)
    site.check()
    report_progress("the copies were equal at the sender's demotion")


def after_handover(site: Site) -> None:
    """The guest's last flush has ended only on the receiver."""
    receiver = other(sender := site.place(VM))
    site.run(sender, f"kc-migrate --timeout {PATIENCE} {VM}")
    _cut_after_a_flush(site, sender)
    _recover(site, receiver)


def at_stop(site: Site) -> None:
    """The guest has ended, and its disk has just been demoted."""
    node = site.place(VM)
    _flush_slowly(site, other(node))
    site.run(node, f"systemd-run --quiet kc-vm-stop --now {VM}")
    site.wait(lambda: not site.copy(node, VM, FLAGS, 1)[0] & PRIMARY, "the demotion", 0.005)
    site.nodes.power_off(*NODES)
    if lost := judge.lost_blocks(site.copy(other(node), VM), judge.flushes(site.nodes.reports[VM])):
        raise Finding(f"the mirror of {VM} lacks {len(lost)} flushed blocks")
    report_progress("the mirror had every flushed block at the demotion")


def _begin(site: Site) -> tuple[str, str]:
    """Both disks become primary, but the guest's memory cannot pass. Return the sender and the receiver."""
    receiver = other(sender := site.place(VM))
    site.run(receiver, BLOCK.format(f"sport {FIRST_PORT}-{FIRST_PORT + PORTS}"))
    site.run(sender, f"kc-migrate --no-wait {VM}")
    site.wait(lambda: "ready" in site.text(receiver, f"/run/kisscluster/local/incoming/{VM}"), "a waiting QEMU", 0.2)
    assert site.text(receiver, "/proc/drbd").count("Primary/Primary") == site.nodes.volumes
    return sender, receiver


def _flush_slowly(site: Site, node: str) -> None:
    site.nodes.caches[node].delay_flushes(VM, FLUSH * site.nodes.slower)
    site.wait_for_flushes(VM)


def _cut_after_a_flush(site: Site, slow: str) -> None:
    _flush_slowly(site, slow)
    now = time.monotonic()
    site.wait(lambda: site.nodes.dots(VM).after(now), "a flush", 0.005)
    site.nodes.power_off(*NODES)
    lost = judge.lost_blocks(site.copy(slow, VM), judge.flushes(site.nodes.reports[VM]))
    assert lost, "the cut has missed its moment"
    report_progress(f"{slow} has lost {len(lost)} flushed blocks")


def _recover(site: Site, winner: str) -> None:
    """Of two crashed primaries, DRBD prefers the one that has called the other. So the winner may not call."""
    nodes = site.nodes
    nodes.power_on(winner)
    site.run(winner, BLOCK.format(f"dport {VMS[VM].port}"))
    nodes.power_on(other(winner))
    site.wait_until_mirrored(VM)
    log = site.run(winner, "dmesg")
    for volume in range(nodes.volumes):
        minor = VMS[VM].minor + volume * setup.MINOR_STEP
        roles = re.findall(rf"drbd{minor}\b.*Began resync as (\w+)", log)
        if roles != ["SyncSource"]:
            raise Finding(f"{VM}/{volume}: expected that {winner} is the source of one resync, but it was {roles}")
    site.run(winner, UNBLOCK)
    site.check()
    assert nodes.both("ls /var/lib/kisscluster/arriving") == ["", ""]
    report_progress(f"{winner} has resynced each volume, and no flushed block is lost")

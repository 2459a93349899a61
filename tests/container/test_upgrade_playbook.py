"""The playbook kisscluster.pair.upgrade: both nodes boot anew, one after the other, and no guest notices."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kisscluster import VERSION
from kisscluster.cluster.decide import drbd_config
from tests.container.checks import kept, nothing_lost
from tests.container.conftest import make_healthy
from tests.container.upgrades import boots, reached, upgrade, version
from tests.lab import drbd_common, package, setup
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12, DEBIAN_13, Site, changed, recap
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other

NEWER = "99.0"
OLD = [pytest.param(commit, marks=pytest.mark.hours) for commit in package.RELEASED[:-1]]
LAST = pytest.param(package.RELEASED[-1], marks=pytest.mark.long(minutes=4))
WELL, COUNTS = 30, 10  # seconds


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    pair = ContainerPair(package.deb())
    try:
        make_healthy(pair)
        yield reached(pair, tmp_path_factory.mktemp("upgrade"))
    finally:
        pair.close()


FENCED = f"""sed -i 's|^    storage = .*|&\\n    fence = "touch /root/fenced; false"|' {setup.CONFIG}"""


@pytest.mark.parametrize("commit", [*OLD, LAST])
def test_from_a_release(commit: str, tmp_path: Path) -> None:
    """What people wrote stays to the byte, and a fence command that says nothing of its time still has to succeed.

    Only DRBD's common options change: they gain those for speed, unless the administrator has set them.
    """
    pair = ContainerPair(package.released(commit))
    try:
        make_healthy(pair)
        for node in NODES:
            pair.run(node, f"{FENCED} && systemctl restart kc-heartbeat")
        pair.run("node2", f"sed -i 's/# disk-drain .*/al-extents 3389;/' {drbd_common.PATH}")
        site = reached(pair, tmp_path)
        site.is_well(WELL)
        files = {node: kept(pair, node) for node in NODES}
        common = {node: drbd_config.options(pair.read(node, drbd_common.PATH)) for node in NODES}
        for vm, settings in VMS.items():
            mark(pair, settings.home, vm)
        assert "no drill is possible" in upgrade(site, upgrade_deb=str(package.deb()), upgrade_drill=True)
        for node, extents in zip(NODES, ("6433", "3389"), strict=True):
            speed = {"common disk al-extents": extents, "common net max-buffers": "6400"}
            assert drbd_config.options(pair.read(node, drbd_common.PATH)) == common[node] | speed
            del files[node][drbd_common.PATH[1:]]
            assert version(site, node, "kisscluster") == VERSION and files[node].items() <= kept(pair, node).items()
            assert "no line fence_timeout" in pair.run(node, "kc-status && test ! -e /root/fenced").stdout
        pair.run("node1", "kc-migrate web2", timeout=60)
        for vm, settings in VMS.items():
            site.counts(vm, settings.home, COUNTS)
            assert marked(pair, settings.home, vm), f"{vm} has booted"
            nothing_lost(pair, vm, other(settings.home))
    finally:
        pair.close()


@pytest.fixture(scope="module")
def old_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Both nodes run 0.3."""
    with closing(ContainerPair(package.released("08077b03"))) as pair:
        make_healthy(pair)
        yield reached(pair, tmp_path_factory.mktemp("old"))


@pytest.mark.hours
def test_a_pair_without_a_passed_drill_would_be_rebooted(old_site: Site) -> None:
    assert upgrade(old_site, "--check", program=DEBIAN_13).count("Would run no drill") == 2


@pytest.mark.hours
def test_a_snapshot_on_the_second_node_is_refused_before_anything_moves(old_site: Site) -> None:
    site, pair, deb = old_site, old_site.pair, str(package.deb())
    pair.run("node2", "kc-snapshot web2", timeout=60)
    before, start = boots(site), time.monotonic()
    for program, reboot in ((DEBIAN_12, "always"), (DEBIAN_13, "always"), (DEBIAN_13, "needed")):
        said = upgrade(site, expect=2, program=program, upgrade_deb=deb, upgrade_reboot=reboot)
        assert '"The upgrade of node2 would void the snapshot of web2.",\n' in said
        assert '"    kc-snapshot --delete web2"\n' in said and max(map(len, said.splitlines())) < 400
    assert changed(upgrade(site, upgrade_reboot="needed")) == [0, 0], "with nothing to upgrade, no node is emptied"
    assert boots(site) == before and [version(site, node, "kisscluster") for node in NODES] == ["0.3", "0.3"]
    for vm, settings in VMS.items():
        assert {dot.node for dot in pair.dots(vm).after(start)} == {settings.home}
    pair.run("node2", "kc-rollback --yes web2", timeout=120)


@pytest.mark.hours
def test_dry_run_changes_nothing_and_tells_all(site: Site) -> None:
    before, start = boots(site), time.monotonic()
    for node in NODES:
        site.offer(node, "2")
        site.pair.run(node, "apt-get -q update", timeout=60)
    said = upgrade(site, "--check", "--diff")
    for told in ("Would migrate the guests of node1 to node2", "Would upgrade: kc-lab", "Would reboot"):
        assert told in said
    assert boots(site) == before and all(version(site, node, "kc-lab") == "1" for node in NODES)
    for vm, settings in VMS.items():
        assert {dot.node for dot in site.pair.dots(vm).after(start)} == {settings.home}


@pytest.mark.hours
def test_both_nodes_one_after_the_other_and_no_guest_notices(site: Site) -> None:
    before = boots(site)
    for vm, settings in VMS.items():
        mark(site.pair, settings.home, vm)
    said = upgrade(site, upgrade_deb=str(package.newer(site.top, NEWER)))
    assert min(changed(said)) > 5
    assert boots(site) == [count + 1 for count in before]
    for node in NODES:
        assert version(site, node, "kc-lab") == "2" and version(site, node, "kisscluster") == NEWER
        assert site.pair.run(node, "kc-status -q && ! kc-standby status", check=False).returncode == 0
    for vm in VMS:  # node2 was emptied last, and failback_after is not over
        assert marked(site.pair, "node1", vm), f"{vm} has booted"
    site.counts("web2", "node1", COUNTS)


@pytest.mark.hours
def test_a_guest_that_cannot_move_ends_it_with_all_as_it_was(site: Site) -> None:
    """Both run on node1: the first moves, the second cannot, and the first comes back."""
    pair, before = site.pair, boots(site)
    pair.run("node2", "test ! -e /run/kisscluster/local/running/web2 || kc-migrate web2", timeout=60)
    site.is_well(WELL)
    for vm in VMS:
        mark(pair, "node1", vm)
    # it answers, so that kc-status sees no closed port, and takes no data
    rule = f"tcp dport {16000 + VMS['web2'].minor} meta length > 1000 reject with tcp reset"
    pair.run("node2", f"nft 'add table inet lab; add chain inet lab in {{ type filter hook input priority 0; }}; "
                      f"add rule inet lab in {rule}'")
    said = upgrade(site, expect=2)
    pair.run("node2", "nft delete table inet lab")
    assert "node1 cannot be emptied" in said and "kc-migrate: web2: failed: " in said
    assert recap(said)["node2"]["changed"] == 0 and boots(site) == before
    for vm in VMS:
        site.counts(vm, "node1", COUNTS)
        assert marked(pair, "node1", vm), f"{vm} has booted"
    pair.run("node1", "kc-migrate web2", timeout=60)
    site.is_well(WELL)


@pytest.mark.hours
def test_with_fence_commands_nobody_is_fenced(site: Site) -> None:
    """A node that boots is silent for minutes: nothing waits for a proof, so the other one does not switch it off."""
    pair, before = site.pair, boots(site)
    fenced = setup.kisscluster_conf(dict.fromkeys(NODES, "touch /root/fenced; false"), **setup.SETTINGS)
    for node in NODES:
        pair.write(node, setup.CONFIG, fenced)
    site.is_well(WELL)
    assert isinstance(pair, ContainerPair)
    pair.nodes["node2"].firmware = 10.0
    try:
        upgrade(site, "--limit", "node2")
    finally:
        pair.nodes["node2"].firmware = 0.0
    assert boots(site) == [before[0], before[1] + 1]
    silent = "journalctl -b -t kc-failover -o cat | grep -q 'the peer seems dead'"
    pair.run("node1", f"{silent} && ! test -e /root/fenced")
    for node in NODES:
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(**setup.SETTINGS))
    site.is_well(WELL)


@pytest.mark.hours
@pytest.mark.parametrize(("said", "undo"), [("kc-standby", "kc-standby off"), ("kc-maintenance", "kc-maintenance off")])
def test_a_person_s_word_is_respected(site: Site, said: str, undo: str) -> None:
    """Or that of a run that did not end: what undoes it is told."""
    site.pair.run("node2", f"{said} on --wait")
    before = boots(site)
    told = upgrade(site, expect=2)
    assert f'"    {undo}"' in told and "kc-status lists problems on node2" in told
    assert max(row["changed"] for row in recap(told).values()) == 0 and boots(site) == before
    site.pair.run("node2", undo)
    site.is_well(WELL)


@pytest.mark.hours
def test_only_what_needs_it(site: Site) -> None:
    """Both are as new as can be; one wants a reboot."""
    before = boots(site)
    assert changed(upgrade(site, upgrade_reboot="needed")) == [0, 0]
    site.pair.run("node2", "touch /run/reboot-required")
    assert changed(upgrade(site, upgrade_reboot="needed", program=DEBIAN_13))[0] == 0
    assert boots(site) == [before[0], before[1] + 1]


@pytest.mark.hours
def test_a_node_that_does_not_come_back_ends_it(site: Site) -> None:
    """It stays in standby, the other is not touched; once mended, the next run goes on."""
    pair, before = site.pair, boots(site)
    for node in NODES:
        site.offer(node, "3")
    old = version(site, "node2", "kc-lab")
    pair.run("node1", "systemctl disable kisscluster.target")
    said = upgrade(site, upgrade_boot_seconds=30, upgrade_drill=True, expect=2, program=DEBIAN_13)
    assert "The upgrade of node1 has stopped" in said and "node1 was not back 30 s after" in said
    assert boots(site) == [before[0] + 1, before[1]] and version(site, "node2", "kc-lab") == old
    assert pair.run("node1", "kc-standby status", check=False).returncode == 0
    for vm in VMS:
        site.counts(vm, "node2", COUNTS)
    pair.run("node1", "systemctl enable --now kisscluster.target && kc-standby off")
    pair.run("node2", "kc-drill --dismiss")
    site.is_well(WELL)
    assert changed(upgrade(site, "--limit", "node2", program=DEBIAN_13), ("node2",))[0] > 5
    assert version(site, "node2", "kc-lab") == "3"


@pytest.mark.hours
def test_not_from_one_of_the_nodes(site: Site) -> None:
    inventory = site.inventory("", node1="local", node2="local")
    site.pair.write("node1", "/root/pair.json", json.dumps(inventory))
    play = "ansible-playbook -i /root/pair.json kisscluster.pair.upgrade"
    done = site.pair.run("node1", play, timeout=100, check=False)
    told = " ".join(done.stdout.split())
    assert done.returncode == 2 and "Upgrade the other node from here, with --limit node2" in told

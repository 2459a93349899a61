"""Power cuts with Debian's NUT and its dummy-ups, set up by the lines of docs/power.md."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest

from tests.container.conftest import healthy, runs, sample
from tests.lab import build, container_root, manual_steps, package, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, VMS, wait
from tests.lab.progress import LabError
from tests.lab.ups import DEVICE, POWER_ON, Mains, Ups

pytestmark = pytest.mark.hours

DELAY = 20  # battery_delay
RECOVERY = 240  # seconds
MakeSite = Callable[..., Mains]


def page_commands(heading: str) -> str:
    """The commands of that section of the page, changed to the driver dummy-ups."""
    page = (build.CHECKOUT / "docs/power.md").read_text()
    (step,) = manual_steps.steps(page.partition(f"## {heading}\n")[2].partition("\n## ")[0])
    return "\n".join(["set -e", *step.lines]).replace("usbhid-ups", "dummy-ups").replace("= auto", f"= {DEVICE}")


@pytest.fixture(scope="module")
def pair(request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    suites = dict.fromkeys(NODES, getattr(request, "param", container_root.SUITE))
    found = ContainerPair(package.deb(), more=("nut-client", "nut-server"), suites=suites)
    yield found
    found.close()


@pytest.fixture
def site(pair: ContainerPair) -> Iterator[MakeSite]:
    """Makes a healthy pair on these UPSes. web2 takes much longer to stop than web1."""
    made: list[Mains] = []

    def make(*upses: Ups, power_on: str = POWER_ON) -> Mains:
        pair.renew()
        setup.write_config(pair, DISKS, {"stop_timeout": 4}, {"web2": {"stop_timeout": 20}},
                           settle=3, failback_after=5, battery_delay=DELAY, power_on=power_on)
        setup.start(pair)
        made.append(Mains(pair, list(upses)))
        for ups in upses:
            pair.run(ups.nodes[0], page_commands("The node with the cable"), timeout=120)
            for node in ups.nodes[1:]:
                pair.run(node, page_commands("The node without a cable"), timeout=120)
        until(lambda: sum(clients(pair, ups.nodes[0]) for ups in upses) == len(NODES), 60, "each upsmon has logged in")
        wait_for_recovery(made[0])
        return made[0]
    yield make
    for mains in made:
        mains.close()


def until(condition: Callable[[], object], timeout: float, what: str, every: float = 1.0) -> None:
    """Wait for a condition, also if a node is off or goes off meanwhile."""
    def holds() -> bool:
        with suppress(AssertionError, LabError, OSError, ValueError):
            return bool(condition())
        return False
    wait(holds, timeout, what, every)


def clients(pair: ContainerPair, node: str) -> int:
    return len(pair.run(node, "upsc -c ups").stdout.split())


def power(pair: ContainerPair, node: str) -> dict[str, str]:
    found: dict[str, str] = json.loads(pair.run(node, "kc-status --json", check=False).stdout)["power"]
    return found


def wait_for_recovery(mains: Mains) -> None:
    """Both nodes are on, each guest runs at home, and both copies hold every write that it saw confirmed."""
    pair = mains.pair

    def has_recovered() -> bool:
        return healthy(pair) and power(pair, "node1") == dict.fromkeys(NODES, "mains")

    until(lambda: mains.faults or has_recovered(), RECOVERY, "the pair is healthy")
    assert not mains.faults
    for vm in VMS:
        confirmed = pair.acknowledged(vm)
        assert confirmed and all(pair.counter(node, vm) >= confirmed for node in NODES)


def has_state_file(pair: ContainerPair, node: str, name: str) -> bool:
    return bool(pair.nodes[node].inside(f"/run/kisscluster/{name}"))


def never_restarted(pair: ContainerPair, since: float) -> bool:
    """A restart takes the stop_timeout, in which the guest still writes, so only the journal shows it."""
    stopped = any("did not shut down" in pair.journal(node, 100000) for node in NODES)
    return not stopped and all(pair.dots(vm).longest_pause(since) < 10 for vm in VMS)


def wait_for_poweroff_of_node2(mains: Mains) -> None:
    until(lambda: ("node2", "poweroff") in mains.ends, DELAY + 90, "node2 switches off")
    assert all(runs(mains.pair, vm, "node1") for vm in VMS)


@pytest.mark.rare
def test_ten_second_power_cut_on_ups_moves_no_guest_and_shuts_down_no_node(site: MakeSite, pair: ContainerPair) -> None:
    mains = site(ups := Ups(NODES))
    ups.mains, began = False, time.monotonic()
    time.sleep(10)
    ups.mains = True
    time.sleep(DELAY + 15)  # nothing may happen, not even late
    wait_for_recovery(mains)
    assert not mains.ends and all(dot.node == VMS[vm].home for vm in VMS for dot in pair.dots(vm).after(began))


def test_long_power_cut_on_ups_moves_all_guests_to_one_node_and_switches_the_other_off(
        site: MakeSite, pair: ContainerPair) -> None:
    mains = site(ups := Ups(NODES))
    ups.mains, began = False, time.monotonic()
    until(lambda: power(pair, "node2") == dict.fromkeys(NODES, "battery"), 30, "kc-status shows the battery")
    assert "node1 runs on battery [power]" in pair.run("node2", "kc-status", check=False).stdout
    assert 'kisscluster_on_battery{node="node2"} 1' in pair.run("node1", "kc-metrics").stdout
    wait_for_poweroff_of_node2(mains)
    time.sleep(began + 600 - time.monotonic())
    assert not pair.is_on("node2")
    assert "node1 runs on battery" in pair.run("node1", "journalctl -t kc-notify").stdout
    ups.mains = True
    wait_for_recovery(mains)
    assert mains.ends == [("node2", "poweroff")] and not ups.cuts and never_restarted(pair, began)


@pytest.mark.rare
@pytest.mark.parametrize("reports", ["runtime", "LB"])
def test_guests_stay_off_if_their_node_boots_again_on_a_low_ups_battery(
        site: MakeSite, pair: ContainerPair, reports: str) -> None:
    """This UPS ignores the command to cut its outlets, so node1 boots again on the last of the battery."""
    mains = site(ups := Ups(NODES, obeys=False, measures=reports == "runtime"))
    ups.mains = False
    wait_for_poweroff_of_node2(mains)
    ups.low = True
    until(lambda: ("node1", "reboot") in mains.ends, 90, "node1 shuts down")
    down = time.monotonic()
    if reports == "LB":
        until(lambda: mains.ends.count(("node1", "reboot")) == 2, 90, "node1 boots, and shuts down again")
    else:
        until(lambda: "on battery" in upsmon_log(pair, "node1"), 90, "node1 boots, and reads the UPS")
        assert "until the power is back" in status(pair, "node1") and not has_state_file(pair, "node1", "alive")
    mains.empty(ups)
    until(lambda: not ups.outlets, 10, "the battery is empty")
    assert not any(pair.dots(vm).after(down) for vm in VMS)
    ups.mains, ups.low = True, False
    until(lambda: "until the power is back" in pair.run("node1", "kc-status", check=False).stdout, 60, "node1 waits")
    wait_for_recovery(mains)


MOMENTS: dict[str, Callable[[Mains], object]] = {
    "migration": lambda mains: has_state_file(mains.pair, "node2", "local/outgoing/web2"),
    "poweroff": lambda mains: has_state_file(mains.pair, "node2", "local/leaving") or mains.ends,
    "guests_stop": lambda mains: has_state_file(mains.pair, "node1", "local/stopping/web2"),
    "ups_gets_command": lambda mains: mains.upses[0].cuts_at,
    "outlets_are_cut": lambda mains: mains.upses[0].cuts,
}


@pytest.mark.parametrize("moment", sample(MOMENTS, "outlets_are_cut"))
def test_pair_recovers_if_the_power_returns_during_the_ups_shutdown(site: MakeSite, moment: str) -> None:
    """At guests_stop the UPS does not cut its outlets afterwards.

    At ups_gets_command it does, and node1 is up by then.
    """
    mains = site(ups := Ups(NODES, cycles=moment != "guests_stop"))
    ups.mains = False
    if moment not in ("migration", "poweroff"):
        wait_for_poweroff_of_node2(mains)
        ups.low = True
    until(lambda: MOMENTS[moment](mains), DELAY + 90, moment, every=0.02)
    ups.mains, ups.low = True, False
    if moment != "migration":
        last = ("node2", "poweroff") if moment == "poweroff" else ("node1", "reboot")
        until(lambda: last in mains.ends, 90, "the shutdown ends")
    wait_for_recovery(mains)
    assert ups.cuts == (moment in ("ups_gets_command", "outlets_are_cut"))


@pytest.mark.rare
@pytest.mark.parametrize("pair", [container_root.SUITE, "bookworm"], indirect=True)
def test_without_a_power_on_command_both_nodes_run_until_the_ups_battery_is_low(
        site: MakeSite, pair: ContainerPair) -> None:
    mains = site(ups := Ups(NODES), power_on="")
    ups.mains = False
    until(lambda: "see power_on" in pair.run("node2", "kc-power").stdout, DELAY + 40, "node2 stays")
    ups.low = True
    until(lambda: ups.cuts, 120, "the UPS cuts its outlets")
    assert mains.ends[:2] == [("node2", "reboot"), ("node1", "reboot")]
    ups.mains, ups.low = True, False
    wait_for_recovery(mains)


def test_with_a_ups_for_each_node_guests_move_to_the_better_supplied_one(site: MakeSite, pair: ContainerPair) -> None:
    mains = site(first := Ups(("node1",)), second := Ups(("node2",)))
    first.mains, began = False, time.monotonic()
    until(lambda: runs(pair, "web1", "node2"), DELAY + 60, "web1 leaves the node on battery")
    second.mains = False
    until(lambda: runs(pair, "web1", "node1"), DELAY + 90, "web1 returns, as both are on battery")
    first.low = True
    until(lambda: first.cuts, 90, "node1's UPS cuts its outlets")
    assert all(runs(pair, vm, "node2") for vm in VMS) and never_restarted(pair, began)
    second.low = True
    until(lambda: second.cuts, 90, "node2's UPS cuts its outlets")
    for ups in first, second:
        ups.mains, ups.low = True, False
    wait_for_recovery(mains)


def refusals(pair: ContainerPair, node: str) -> int:
    return pair.run(node, "journalctl --boot -t kc-power").stdout.count("no shutdown: ")


def upsmon_log(pair: ContainerPair, node: str) -> str:
    return pair.run(node, "journalctl --boot -u nut-monitor").stdout


def status(pair: ContainerPair, node: str) -> str:
    return pair.run(node, "kc-status", check=False).stdout


@pytest.mark.rare
def test_lost_contact_with_a_ups_in_bypass_stops_no_guest(site: MakeSite, pair: ContainerPair) -> None:
    """Debian 13's upsmon gives such a UPS up at the first failed poll."""
    mains = site(ups := Ups(NODES, more="BYPASS"))
    until(lambda: all("on bypass" in upsmon_log(pair, node) for node in NODES), 30, "each upsmon has read the status")
    pair.power_off("node1")
    until(lambda: mains.ends or refusals(pair, "node2"), 90, "node2's upsmon asks for a shutdown")
    assert not mains.ends
    until(lambda: all(runs(pair, vm, "node2") for vm in VMS), 30, "node2 runs both guests")
    pair.power_on("node1")
    until(lambda: clients(pair, "node1") == len(NODES), 60, "each upsmon has logged in again")
    wait_for_recovery(mains)

    until(lambda: "on bypass" in upsmon_log(pair, "node1"), 30, "node1's upsmon has read the status")
    pair.run("node1", "systemctl stop nut-driver@ups")  # now the primary gives up as well, and sets FSD
    until(lambda: "assuming dead" in upsmon_log(pair, "node1"), 30, "it gives up")
    pair.run("node1", "systemctl start nut-driver@ups")
    until(lambda: mains.ends or refusals(pair, "node1"), 60, "node1's upsmon asks for a shutdown")
    until(lambda: mains.ends or clients(pair, "node1") == len(NODES), 60, "each upsmon has logged in again")
    wait_for_recovery(mains)
    assert not mains.ends and pair.run("node1", "upsc ups ups.status").stdout.split() == ["OL", "BYPASS"]
    pair.run("node1", "test ! -e /etc/killpower")

    pair.run("node1", "upsmon -c fsd")
    until(lambda: ups.cuts, 120, "the UPS cuts its outlets")
    assert mains.ends[:2] == [("node2", "reboot"), ("node1", "reboot")] and not mains.faults


@pytest.mark.rare
@pytest.mark.parametrize("pair", [container_root.SUITE, "bookworm"], indirect=True)
def test_ups_that_reports_no_runtime_or_charge_shuts_the_nodes_down_on_low_battery(
        site: MakeSite, pair: ContainerPair) -> None:
    mains = site(ups := Ups(NODES, measures=False), power_on="")
    ups.more = "RB"
    login = "sed -i 's/ 1 secondary [a-z]* / 1 secondary {} /' /etc/nut/upsmon.conf && systemctl restart nut-monitor"
    pair.run("node2", login.format("wrong"))
    pair.run("node2", "rm -f /run/kisscluster/lock/power.login")  # saves the minute until the next check
    until(lambda: "node1's UPS reports a worn battery" in status(pair, "node2"), 30, "the battery is a warning", 3)
    until(lambda: "node2 would not be shut down by NUT" in status(pair, "node1"), 120, "the password is a warning", 3)
    pair.run("node2", login.format("secondary"))
    until(lambda: clients(pair, "node1") == len(NODES), 30, "node2's upsmon has logged in")
    ups.mains, ups.low = False, True
    until(lambda: ups.cuts, 120, "the UPS cuts its outlets")
    assert mains.ends[:2] == [("node2", "reboot"), ("node1", "reboot")] and not mains.faults

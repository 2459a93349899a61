"""What kc-doctor reports about DRBD's options and the system's settings."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.finding import Finding
from kisscluster.cluster.decide.drbd_config import options
from kisscluster.monitoring.doctor import judge_setup
from kisscluster.monitoring.doctor.judge_setup import Setup, findings, unknown
from tests.unit.monitoring.doctor.configs import config, guest

BY_HAND = (Path(__file__).parents[4] / "docs/install-by-hand.md").read_text()
# as drbdadm-84 of drbd-utils 9.22 prints it
DUMP = """\
# /etc/drbd.conf
global {
    disable-ip-verification;
    usage-count no;
    cmd-timeout-medium 600;
    cmd-timeout-long 0;
}

common {
    net {
        protocol           B;
    }
    handlers {
        fence-peer       /usr/bin/kc-fence-peer;
    }
}

# resource web1 on node1: not ignored, not stacked
# defined at /etc/drbd.conf:3
resource web1 {
    on node1 {
        volume 0 {
            device       minor 10;
            disk         /dev/vg0/web1;
            meta-disk    internal;
        }
        address          ipv4 10.0.0.1:7790;
    }
    on node2 {
        volume 0 {
            device       minor 10;
            disk         /dev/vg0/web1;
            meta-disk    internal;
        }
        address          ipv4 10.0.0.2:7790;
    }
    options {
        on-no-data-accessible suspend-io;
    }
    net {
        protocol           C;
        ping-int           1;
        ping-timeout       5;
        timeout           30;
        connect-int        1;
        after-sb-0pri    discard-zero-changes;
        after-sb-1pri    disconnect;
        after-sb-2pri    disconnect;
    }
    disk {
        fencing          resource-and-stonith;
        on-io-error      detach;
        discard-zeroes-if-aligned no;
    }
    handlers {
        unfence-peer     "touch /run/kisscluster/wake/failover";
        split-brain      "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error   "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
    }
}

"""
GOOD_VALUES = {"target": "enabled", "drbd_service": "masked", "panic": "10", "watchdog": "30s", "clock": "yes",
         "drbd": "yes"}


def facts(**changes: Any) -> Setup:
    addresses = {"192.0.2.11": "br0", "10.0.0.1": "stor"}
    good = Setup(dict(GOOD_VALUES), True, Finding(), addresses, 0, DUMP, frozenset({"web1"}), {"web1": ""})
    return good._replace(**changes)


def texts(deadtime: float = 3.0, **changes: Any) -> list[str]:
    return [item.text for item in findings(config(deadtime=deadtime), [guest()], facts(**changes))]


def test_doctor_finds_no_fault_in_a_correct_setup() -> None:
    assert texts() == [] and unknown(facts()) == []


@pytest.mark.parametrize("name", GOOD_VALUES)
def test_wrong_system_setting_is_reported_with_its_remedy(name: str) -> None:
    bad = {"target": ["disabled", "", "enabled-runtime"], "drbd_service": ["enabled", "enabled-runtime"],
           "panic": ["0"], "watchdog": ["0"], "clock": ["no", ""], "drbd": ["", "9.2.0", "8.3.11"]}[name]
    for value in bad:
        (item,) = findings(config(), [], facts(words={**GOOD_VALUES, name: value}))
        assert (item.text, item.command) == judge_setup.GOOD[name][1:]
    assert texts(words={**GOOD_VALUES, name: None}) == []
    assert unknown(facts(words={**GOOD_VALUES, name: None})) == [name]


def test_doctor_accepts_system_settings_that_are_valid_but_not_the_default() -> None:
    for name, value in (("drbd_service", ""), ("watchdog", "none"), ("watchdog", "1min"), ("panic", "-1")):
        assert texts(words={**GOOD_VALUES, name: value}) == []


def test_required_drbd_options_equal_those_in_the_manual() -> None:
    found = re.search(r"^    (resource web1 {.*?^    })", BY_HAND, re.S | re.M)
    assert found
    documented = {name.removeprefix("resource web1 "): value for name, value in options(found[1]).items()}
    documented["net protocol"] = documented.pop("protocol")
    wanted = {**options(judge_setup.DEFAULTS), **judge_setup.WANTED}
    assert wanted.pop("net allow-two-primaries") == "no"
    assert documented.pop("disk discard-zeroes-if-aligned") == "no"  # a thin volume has it otherwise
    assert {name: documented.pop(name) for name in wanted} == wanted
    assert {name.split()[0] for name in documented} == {"volume", "on"}


@pytest.mark.parametrize("option", options(judge_setup.DEFAULTS) | judge_setup.WANTED)
def test_wrong_or_missing_drbd_option_is_reported(option: str) -> None:
    section, key = option.split()
    inside = f"resource web1 {{ {section} {{ {key} nonsense; }} }}\n"
    (text,) = texts(dump=DUMP + inside)
    assert text.startswith(f"DRBD's {option} is nonsense: expected ")
    without = re.sub(rf"^ +{key} .*;$", "", DUMP, flags=re.M)
    has_default = option in options(judge_setup.DEFAULTS)
    assert texts(dump=without) == ([] if has_default else [text.replace("nonsense", "not set")])


def test_doctor_accepts_a_longer_drbd_timeout_only_with_a_longer_heartbeat_deadtime() -> None:
    slow, fast = DUMP.replace("timeout           30", "timeout 60"), DUMP.replace("timeout           30", "timeout 10")
    assert texts(dump=fast) == [] and texts(6.0, dump=slow) == []
    assert texts(dump=slow) == ["DRBD's net timeout is 60: expected 30"] == texts(5.9, dump=slow)
    assert texts(1.0) == []


def test_doctor_accepts_a_drbd_handler_that_also_runs_further_commands() -> None:
    more = DUMP.replace('"touch /run', '"logger \\"{}; fence\\"; touch /run')
    assert more != DUMP and texts(dump=more) == []


@pytest.mark.parametrize(("value", "fits"), [
    ("/usr/bin/kc-fence-peer.old", False), ("/opt/usr/bin/kc-fence-peer", False), ("/usr/bin/kc-fence-peer2", False),
    ("logger x; /usr/bin/kc-fence-peer", True), ("'/usr/bin/kc-fence-peer'&& :", True),
    ("/usr/bin/kc-fence-peer\t-v", True),
])
def test_doctor_reports_a_drbd_fence_handler_that_does_not_call_kc_fence_peer_by_its_exact_path(
        value: str, fits: bool) -> None:
    found = texts(dump=DUMP + f'resource web1 {{ handlers {{ fence-peer "{value}"; }} }}\n')
    assert bool(found) != fits


@pytest.mark.parametrize("node", ["node1", "node2"])
def test_doctor_reports_a_drbd_resource_that_does_not_use_the_storage_addresses(node: str) -> None:
    number = node[-1]
    production = DUMP.replace(f"10.0.0.{number}:", f"192.0.2.1{number}:")
    (text,) = texts(dump=production)
    assert text == f"DRBD's on {node} address is ipv4 192.0.2.1{number}:7790: expected 10.0.0.{number}"
    (text,) = texts(dump=DUMP.replace(f"on {node} ", "on other "))
    assert text == f"DRBD's on {node} address is not set: expected 10.0.0.{number}"


def test_doctor_does_not_take_the_drbd_resource_web11_for_that_of_the_guest_web1() -> None:
    assert texts(dump=DUMP.replace("resource web1 {", "resource web11 {")) == ["there is no DRBD resource of that name"]


@pytest.mark.parametrize("name", ["same", "secret", "addresses", "mtu_lost", "dump"])
def test_doctor_lists_a_setting_that_it_could_not_read_as_unknown(name: str) -> None:
    assert not list(findings(config(), [guest()], facts(**{name: None})))
    assert unknown(facts(**{name: None})) == [name]
    assert unknown(facts(changes={"web1": None})) == ["web1"]

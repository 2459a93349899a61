"""The stand-in for DRBD between two real nodes: commands, packets, handlers, frozen disks."""

from __future__ import annotations

import time

import pytest

from kisscluster.cluster.act.drbd import WRAPPER
from kisscluster.configure.decide.reserved import GRAMMAR
from tests.lab.container import ContainerPair
from tests.lab.pair import slowness
from tests.lab.standin.config import DRBDADM

DEVICE = "/dev/drbd/by-res/web1/0"
QEMU = (
    "mkdir -p /run/kisscluster/vm/web1; exec setsid qemu-system-x86_64 -m 32 -accel tcg -display none -nodefaults"
    f" -blockdev driver=raw,node-name=d0,file.driver=file,file.filename={DEVICE},cache.direct=on,file.aio=native"
    " -device ide-hd,drive=d0 -serial unix:/run/kisscluster/vm/web1/serial,server=on,wait=off"
    " </dev/null >/qemu.log 2>&1")


def drbd(pair: ContainerPair, node: str, command: str) -> int:
    """drbdadm COMMAND web1; its exit code."""
    return pair.run(node, f"drbdadm {command} web1", check=False).returncode


def line(pair: ContainerPair, node: str) -> str:
    """The line of web1 in /proc/drbd, from its connection to its flag."""
    text = pair.run(node, "grep 10: $KC_PROC_DRBD").stdout
    words = [word.partition(":")[2] or word for word in text.split()[1:]]
    return " ".join([*words[:3], words[-1][0]])


def wait_for_state(pair: ContainerPair, node: str, expected: str, timeout: float = 6) -> float:
    """Wait until the node's line contains that text."""
    return pair.wait(lambda: expected in line(pair, node), timeout, f"{node}: {expected}")


def set_fence_handler(pair: ContainerPair, node: str, handler: str) -> None:
    pair.write(node, "/etc/fence-answer", handler)


def start_guest(pair: ContainerPair, node: str) -> None:
    """Promote a node and run the guest there."""
    assert drbd(pair, node, "primary") == 0
    pair.run(node, f"( {QEMU} ) & true")
    start = time.monotonic()
    pair.wait(lambda: pair.dots("web1").after(start, node), 20, f"the guest prints on {node}")


def test_fake_drbdadm_gives_the_exit_codes_and_output_of_the_real_one(lab: ContainerPair) -> None:
    assert line(lab, "node1") == "Connected Secondary/Secondary UpToDate/UpToDate r"
    for opener, error in (("head -c1", "Wrong medium type"), ("exec 3<>", "Read-only file system")):
        assert error in lab.run("node1", f"LC_ALL=C bash -c '{opener} {DEVICE}'", check=False).stderr
    assert [drbd(lab, "node2", verb) for verb in ("outdate", "secondary", "adjust", "up")] == [0, 0, 0, 1]
    assert drbd(lab, "node1", "primary") == 0
    assert line(lab, "node2") == "Connected Secondary/Primary UpToDate/UpToDate r"
    assert [drbd(lab, "node2", verb) for verb in ("primary", "connect", "primary --force")] == [11, 10, 11]
    lab.run("node1", f"setsid sleep 60 < {DEVICE} > /dev/null 2>&1 & echo")
    assert [drbd(lab, "node1", verb) for verb in ("secondary", "down")] == [11, 11]
    lab.run("node1", "pkill sleep")
    lab.wait(lambda: drbd(lab, "node1", "secondary") == 0, 2, "nobody has it open")
    assert lab.run("node1", "drbdadm role web1; drbdadm cstate web1; drbdadm dstate web1").stdout.split() == [
        "Secondary/Secondary", "Connected", "UpToDate/UpToDate"]
    plain = lab.run("node1", "drbdadm sh-resources; drbdadm sh-dev web1").stdout
    assert plain.split() == ["web1", "web2", "/dev/drbd10"]
    assert [drbd(lab, "node1", verb) for verb in ("down", "down", "primary", "role", "nonsense")] == [0, 0, 10, 10, 1]
    assert lab.run("node1", "drbdadm dstate web1").stdout.strip() == "Consistent"


def test_fake_drbd_freezes_writes_after_a_lost_link_until_the_fence_handler_answers(lab: ContainerPair) -> None:
    """The peer may not be promoted, and resyncs later. No write is lost."""
    start_guest(lab, "node1")
    set_fence_handler(lab, "node1", "until test -e /root/answer; do sleep 0.1; done; exit 5")
    lab.silence("node1", "storage", True)
    noticed = [wait_for_state(lab, node, "WFConnection") for node in ("node2", "node1")]
    assert sum(noticed) < 3.5 * slowness()
    assert line(lab, "node1") == "WFConnection Primary/Unknown UpToDate/DUnknown s"
    frozen = lab.counter("node1", "web1")
    lab.wait(lambda: lab.run("node1", "pgrep -f root/answer", check=False).stdout, 5, "the handler is called")
    assert lab.counter("node1", "web1") == frozen
    lab.run("node1", "touch /root/answer")
    lab.wait(lambda: lab.counter("node1", "web1") > frozen, 5, "the guest continues")
    wait_for_state(lab, "node1", "Primary/Unknown UpToDate/Outdated r")
    assert drbd(lab, "node2", "primary") == 11
    assert drbd(lab, "node2", "outdate") == 0
    assert drbd(lab, "node2", "primary") == 17
    assert lab.counter("node1", "web1") > lab.counter("node2", "web1")
    lab.silence("node1", "storage", False)
    wait_for_state(lab, "node2", "SyncTarget Secondary/Primary Inconsistent/UpToDate")
    wait_for_state(lab, "node2", "Connected Secondary/Primary UpToDate/UpToDate")
    lab.power_off("node1")
    assert lab.counter("node2", "web1") >= len(lab.dots("web1"))


def test_fake_drbd_does_not_replay_the_writes_of_one_resync_at_the_next(lab: ContainerPair) -> None:
    """A primary whose disk returns is the target of a resync while its guest writes."""
    start_guest(lab, "node1")
    assert [drbd(lab, "node1", verb) for verb in ("detach", "attach")] == [0, 0]
    wait_for_state(lab, "node1", "Connected Primary/Secondary UpToDate/UpToDate")
    lab.run("node1", "pkill qemu")
    lab.wait(lambda: drbd(lab, "node1", "secondary") == 0, 5, "the guest has ended")
    start_guest(lab, "node2")
    set_fence_handler(lab, "node2", "exit 5")
    assert drbd(lab, "node1", "disconnect") == 0
    lab.wait(lambda: lab.counter("node2", "web1") > lab.counter("node1", "web1"), 5, "node2 is ahead")
    lab.run("node2", "pkill qemu")
    lab.wait(lambda: drbd(lab, "node2", "secondary") == 0, 5, "the guest has ended")
    assert drbd(lab, "node1", "connect") == 0
    wait_for_state(lab, "node1", "Connected Secondary/Secondary UpToDate/UpToDate")
    assert lab.counter("node1", "web1") == lab.counter("node2", "web1")


def test_fake_drbd_promotes_the_survivor_of_a_power_loss_and_later_resyncs_its_peer(lab: ContainerPair) -> None:
    """The first try finds that the peer is dead, and the second succeeds."""
    start_guest(lab, "node1")
    set_fence_handler(lab, "node2", "exit 5")
    lab.power_off("node1")
    dots = len(lab.dots("web1"))
    tries = [drbd(lab, "node2", "primary") for _ in range(2)]
    assert tries in ([11, 0], [0, 0])  # 0 at once only if so slow that the loss was noticed before
    assert line(lab, "node2") == "WFConnection Primary/Unknown UpToDate/Outdated r"
    assert lab.counter("node2", "web1") >= dots
    lab.power_on("node1")
    assert drbd(lab, "node1", "adjust") == 0
    wait_for_state(lab, "node1", "Connected Secondary/Primary UpToDate/UpToDate")
    assert lab.counter("node1", "web1") == lab.counter("node2", "web1")


def test_fake_drbd_keeps_an_old_primary_that_wakes_after_a_failover_frozen_until_a_reset(lab: ContainerPair) -> None:
    """Its QEMU cannot be killed."""
    start_guest(lab, "node1")
    set_fence_handler(lab, "node2", "exit 7")
    lab.pause("node1")
    wait_for_state(lab, "node2", "WFConnection")
    dots = len(lab.dots("web1"))
    assert drbd(lab, "node2", "primary") == 0
    lab.resume("node1")
    wait_for_state(lab, "node1", "WFConnection Primary/Unknown UpToDate/DUnknown s")
    wait_for_state(lab, "node2", "StandAlone Primary/Unknown")
    assert len(lab.dots("web1")) <= dots + 1  # a write may have been answered in the moment of the pause
    lab.run("node1", "pkill -9 qemu", check=False)
    ended = "ps -C qemu-system-x86 -o stat= | grep Z"
    lab.wait(lambda: not lab.run("node1", ended, check=False).returncode, 5, "all threads but those that write end")
    assert drbd(lab, "node1", "secondary") == 11
    assert "qemu" in lab.run("node1", "ps ax -o comm").stdout
    boots = lab.nodes["node1"].boots
    lab.run("node1", "echo b > $KC_SYSRQ", check=False)
    lab.wait(lambda: lab.nodes["node1"].boots > boots, 10, "node1 is reset")
    assert drbd(lab, "node1", "adjust") == 0
    assert line(lab, "node1") == "WFConnection Secondary/Unknown Consistent/DUnknown r"
    assert drbd(lab, "node2", "connect") == 0
    wait_for_state(lab, "node1", "Connected Secondary/Primary UpToDate/UpToDate")


def test_fake_drbd_outdates_a_secondary_that_disconnects_from_a_primary(lab: ContainerPair) -> None:
    assert drbd(lab, "node1", "primary") == 0
    assert drbd(lab, "node2", "disconnect") == 0
    wait_for_state(lab, "node2", "StandAlone Secondary/Unknown Outdated/DUnknown")
    wait_for_state(lab, "node1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    assert [drbd(lab, "node2", verb) for verb in ("disconnect", "connect")] == [10, 0]
    wait_for_state(lab, "node2", "Connected Secondary/Primary UpToDate/UpToDate")


def test_fake_drbd_stays_disconnected_in_a_split_brain_until_one_node_discards_its_data(lab: ContainerPair) -> None:
    lab.silence("node1", "storage", True)
    for node in ("node1", "node2"):
        set_fence_handler(lab, node, "exit 5")
        wait_for_state(lab, node, "WFConnection")
        assert drbd(lab, node, "primary") == 0
        lab.run(node, f"echo {node} | dd of={DEVICE} bs=512 seek=9 conv=notrunc,sync")
        assert drbd(lab, node, "secondary") == 0
    lab.silence("node1", "storage", False)
    for node in ("node1", "node2"):
        wait_for_state(lab, node, "StandAlone")
    assert drbd(lab, "node1", "connect --discard-my-data") == 0
    assert drbd(lab, "node2", "connect") == 0
    wait_for_state(lab, "node1", "Connected Secondary/Secondary UpToDate/UpToDate")
    assert drbd(lab, "node1", "primary") == 0
    assert "node2" in lab.run("node1", f"dd if={DEVICE} bs=512 skip=9 count=1").stdout


def test_fake_drbd_applies_allow_two_primaries_to_both_nodes_if_it_is_set_on_one(lab: ContainerPair) -> None:
    assert drbd(lab, "node1", "primary") == 0
    assert drbd(lab, "node1", "net-options --allow-two-primaries=yes") == 0
    lab.wait(lambda: drbd(lab, "node2", "primary") == 0, 2, "node2 is primary, too")
    lab.run("node1", f"echo both | dd of={DEVICE} bs=512 seek=9 conv=notrunc,sync")
    assert "both" in lab.run("node2", f"dd if={DEVICE} bs=512 skip=9 count=1").stdout
    assert drbd(lab, "node1", "net-options --allow-two-primaries=no") == 10
    assert drbd(lab, "node1", "secondary") == 0
    assert drbd(lab, "node1", "adjust") == 0
    assert drbd(lab, "node1", "primary") == 11


def test_fake_drbd_disconnects_when_its_local_address_is_lost_and_reconnects_once_it_is_back(
        lab: ContainerPair) -> None:
    lab.run("node2", "ip address del 10.0.0.2/24 dev stor")
    wait_for_state(lab, "node2", "StandAlone", 8)
    done = lab.run("node2", "drbdadm adjust web1", check=False)
    assert (done.returncode, "not found on this host" in done.stderr) == (10, True)
    lab.run("node2", "ip address add 10.0.0.2/24 dev stor")
    assert drbd(lab, "node2", "adjust") == 0
    wait_for_state(lab, "node2", "Connected")


def test_fake_drbd_skips_the_initial_sync_after_the_command_new_current_uuid(lab: ContainerPair) -> None:
    for node in ("node1", "node2"):
        assert [drbd(lab, node, verb) for verb in ("down", "create-md", "create-md --force")] == [0, 1, 0]
    for node in ("node1", "node2"):
        assert drbd(lab, node, "adjust") == 0
    wait_for_state(lab, "node1", "Connected Secondary/Secondary Inconsistent/Inconsistent")
    assert lab.run("node1", "drbdadm new-current-uuid --clear-bitmap web1/0").returncode == 0
    wait_for_state(lab, "node2", "Connected Secondary/Secondary UpToDate/UpToDate")


def test_fake_drbd_passes_drbds_environment_variables_to_the_fence_handler(lab: ContainerPair) -> None:
    set_fence_handler(lab, "node1", "env > /tmp/handler; exit 5")
    assert drbd(lab, "node1", "primary") == 0
    lab.power_off("node2")
    wait_for_state(lab, "node1", "UpToDate/Outdated")
    environment = set(lab.read("node1", "/tmp/handler").splitlines())
    assert environment >= {"DRBD_RESOURCE=web1", "DRBD_MINOR=10", "DRBD_PEER=node2", "DRBD_PEERS=node2",
                           "DRBD_PEER_ADDRESS=10.0.0.2", "DRBD_PEER_AF=ipv4", "DRBD_CONF=/etc/drbd.conf",
                           "HOME=/", "TERM=linux"}


def test_real_drbdadm_accepts_its_keywords_as_resource_names_only_in_quotes(lab: ContainerPair) -> None:
    lab.write("node1", "/tmp/words", "".join(f"{word}\n" for word in sorted([*GRAMMAR, "web"])))
    on = "".join(f"on node{n} {{ address 10.0.0.{n}:7799; }}" for n in (1, 2))
    text = f"resource %s {{ volume 0 {{ device minor 99; disk /dev/vdx; meta-disk internal; }} {on} }}"
    ask = f"printf '{text}' $word | {DRBDADM} -c - sh-nop 2>/dev/null"
    read = f"while read word; do {ask} && echo $word; done </tmp/words; true"
    assert lab.run("node1", read).stdout.split() == ["web"]
    assert lab.run("node1", read.replace("%s", '"%s"')).stdout.split() == sorted([*GRAMMAR, "web"])


@pytest.mark.parametrize("mistake", [
    "sed -i 's/protocol C;/protocol C/' /etc/drbd.d/web2.res",
    "sed -i 's/minor 11/minor 10/' /etc/drbd.d/web2.res",
    "sed -i 's/7791/7790/' /etc/drbd.d/web2.res",
    "cp /etc/drbd.d/web1.res /etc/drbd.d/a.res",
    "echo oops >> /etc/drbd.d/global_common.conf",
    "hostname node1.example.com",
])
def test_drbdadm_wrapper_runs_the_handlers_despite_a_broken_drbd_configuration_or_host_name(
        mistake: str, lab: ContainerPair) -> None:
    """The package's wrapper is called as the kernel calls it: with the resource, and with its disk's minor."""
    restore = "rm /etc/drbd.d/a.res; cp -a /tmp/good/* /etc/drbd.d; hostname node1"
    lab.run("node1", f"rm -rf /tmp/good; cp -a /etc/drbd.d /tmp/good; {mistake}")
    try:
        mark, calls = "/var/lib/kisscluster/ahead/web1", "'fence-peer web1' 'before-resync-target minor-10'"
        call = f"touch {mark}; for call in {calls}; do {WRAPPER} $call <&- >&- 2>&-; echo $?; done; rm {mark}"
        set_fence_handler(lab, "node1", "exit 5")
        assert lab.run("node1", call).stdout.split() == ["5", "1"]
        assert drbd(lab, "node1", "role") in (1, 10)
        assert lab.run("node1", f"{WRAPPER} role web1").stdout == "Secondary/Secondary\n"
    finally:
        lab.run("node1", restore, check=False)

"""One can see why a guest does not boot: its console's earlier output, and the hint for an empty disk."""

from collections.abc import Iterator

import pytest

from tests.container.definitions import DEFINITIONS
from tests.container.preparation import set_up_ssh
from tests.lab.container import ContainerPair
from tests.lab.container_root import DISKS
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

TMPFS = "/proc/$(cat /run/kisscluster/vm/web1/pid)/root/run/kisscluster/console"  # QEMU's events are there, too
LOG = f"{TMPFS}/output"


@pytest.fixture
def unheard(cluster: ContainerPair) -> Iterator[ContainerPair]:
    cluster.collector.listen("web1", False)
    yield cluster
    cluster.collector.listen("web1", True)


def test_console_shows_earlier_output_and_a_full_log_does_not_stop_the_guest(unheard: ContainerPair) -> None:
    pair = unheard

    def console() -> str:
        return pair.run("node1", "kc-console web1 < /dev/null", check=False).stdout

    def kib() -> int:
        return int(pair.run("node1", f"du -k {LOG}").stdout.split()[0])

    pair.wait(lambda: "." * 40 in console(), 30, "the earlier dots")
    # The lock keeps the tick away, so the log stays full until the guest has printed ten more dots.
    flood = (f"yes flood | head -c 8M >> {LOG}; du -sk {TMPFS}; "
             "socat -u UNIX-CONNECT:/run/kisscluster/vm/web1/serial,readbytes=10 -")
    untrimmed = f"flock /run/kisscluster/lock/_housekeeping sh -c '{flood}'"
    used, _, dots = pair.run("node1", untrimmed, timeout=30).stdout.split()
    assert (used, dots) == ("4096", "." * 10)
    pair.wait(lambda: kib() < 100, 60, "the tick frees the log")
    pair.wait(lambda: "output is missing here]\n" + "." * 20 in console(), 30, "the log continues")
    assert len(console().splitlines()) == 201


def test_guest_that_is_restarted_before_its_installation_gets_a_command_that_boots_its_cd(pair: ContainerPair) -> None:
    set_up_ssh(pair)
    pair.run("node1", "truncate -s 1M /srv/cd.iso")
    keys = f"node: node1\npool: {DISKS}\nbridge: br0\nmemory: 32\ncpus: 1\naccel: tcg\nstop_timeout: 1\n"
    pair.write("node1", f"{DEFINITIONS}/vm/mail.yml", f"{keys}disks: [2M]\niso: /srv/cd.iso\n")
    pair.run("node1", "kc-configure", timeout=300)
    for node in NODES:
        hint = pair.run(node, "kc-vm-stop mail && kc-vm-start mail", timeout=60).stderr
        assert "type on node1: kc-monitor mail boot /srv/cd.iso" in hint
    boot = hint.partition("type on node1: ")[2]
    pair.wait(lambda: not pair.run("node1", boot, timeout=30, check=False).returncode, 60, "the CD is read")

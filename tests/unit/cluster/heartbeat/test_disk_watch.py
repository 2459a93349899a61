"""kc-heartbeat notices a hang in /proc/drbd and sysfs as Linux 6.12 writes them."""

from pathlib import Path

import pytest

from kisscluster.base.config import Config, Node
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.heartbeat.disk_watch import DiskWatch
from kisscluster.cluster.heartbeat.protocol import is_fact
from tests.unit import facts as f

NODES = (Node("node1", "192.0.2.11", "10.0.0.1", ""), Node("node2", "192.0.2.12", "10.0.0.2", ""))
CONFIG = Config("", NODES, *NODES, "demo", "192.0.2.1", settle=0.0, failback="manual")
PROC = """\
version: 8.4.11 (api:1/proto:86-101)
srcversion: 637677C4EAFCF5D1D5446B0

 9: cs:Unconfigured
10: cs:{connection} ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
    ns:{sent} nr:0 dw:{written} dr:52 al:8 bm:0 lo:{open} pe:0 ua:0 ap:{open} ep:1 wo:f oos:0
11: cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate C r-----
    ns:0 nr:7 dw:7 dr:0 al:8 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
"""
MINE = {"drbd/web1": f.PRIMARY, "even/web1": ""}
THEIRS = {"drbd/web1": f.PEER_PRIMARY, "even/web1": "", "local/lan": "steady", "local/takeover": "",
          "decision": "all the peer has a disk that hangs"}


class Machine:
    """web1 is on a logical volume, on a software RAID of two partitions."""

    def __init__(self, root: Path, config: Config = CONFIG) -> None:
        self.root, self.now, self.resets, self.theirs = root, 0.0, list[object](), dict(THEIRS)
        self.written: dict[Path, str] = {}
        self.watch = DiskWatch(config, lambda: self.resets.append(self.now), lambda line: None)
        (root / "by-res/web1").mkdir(parents=True)
        (root / "by-res/web1/0").symlink_to("../../../drbd10")
        for upper, lower in (("drbd10", "dm-0"), ("dm-0", "md0"), ("md0", "sda3"), ("md0", "sdb3")):
            self.put(f"{upper}/slaves/{lower}", "")
        self.put("sda3/inflight", "       0        0\n")
        self.kernel()

    def put(self, name: str, text: str) -> None:
        file = self.root / "sys/class/block" / name
        self.write(file, text)

    def write(self, file: Path, text: str) -> None:
        """A test runs up to a thousand seconds, and truncating a file is slow."""
        if self.written.get(file) != text:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.unlink(missing_ok=True)
            file.write_text(text)
            self.written[file] = text

    def kernel(self, open: int = 1, written: int = 0, flushed: int = 0, connection: str = "Connected", below: int = 1,
               read: int = 9, took: int = 0):
        text = PROC.format(open=open, written=written, sent=int(self.now), connection=connection)
        self.write(self.root / "proc", text)
        self.put("dm-0/stat", f"{read} 0 72 4 {flushed} 0 8 {took} {below} {int(self.now)} 0 0 0 0 0 0 0\n")
        for device in ("dm-0", "sdb3"):
            self.put(f"{device}/inflight", f"       0        {below}\n")

    def raid(self, level: str = "raid1", degraded: int = 0) -> None:
        for name, value in (("level", level), ("raid_disks", 2), ("degraded", degraded)):
            self.put(f"md0/md/{name}", f"{value}\n")

    def run(self, seconds: int, **kernel) -> dict[str, str]:
        for _ in range(seconds):
            self.now += 1
            self.kernel(**kernel)
            self.watch.look(self.now)
            if self.watch.hung:
                self.watch.judge(self.now, Links(), MINE, self.theirs)
        assert all(is_fact(*fact) for fact in self.watch.facts.items())
        return self.watch.facts


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    for name, path in (("KC_ROOT", ""), ("KC_PROC_DRBD", "proc"), ("KC_BY_RES", "by-res")):
        monkeypatch.setenv(name, str(tmp_path / path))
    return Machine(tmp_path)


def test_heartbeat_reports_a_disk_as_hung_after_30_seconds_without_a_completed_request(machine: Machine) -> None:
    assert machine.run(30) == {}
    assert machine.run(1) == {"local/hung/web1": "sdb3", "local/noreset": ""}
    assert machine.run(1, written=4, flushed=1) == {}


def test_node_resets_itself_after_its_disk_has_hung_for_two_minutes(machine: Machine) -> None:
    machine.run(121)
    assert machine.resets == [121]


def test_idle_disk_is_not_reported_as_hung(machine: Machine) -> None:
    assert machine.run(40, open=0, below=0) == {}


def test_disk_that_needs_20_seconds_for_each_write_is_not_reported_as_hung(machine: Machine) -> None:
    for request in range(8):
        assert machine.run(20, written=request // 2, flushed=request).keys() <= {"local/slow"}


def test_slow_disk_that_serves_other_guests_first_is_not_reported_as_hung(machine: Machine) -> None:
    for request in range(20):
        machine.put("sdb3/stat", f"0 0 0 0 {request} 0 0 0 20 0 0\n")
        assert machine.run(20).keys() <= {"local/slow"}


def test_request_that_never_completes_on_a_busy_disk_resets_the_node_after_about_16_minutes(machine: Machine) -> None:
    for request in range(50):
        machine.put("sdb3/stat", f"0 0 0 0 {request} 0 0 0 20 0 0\n")
        machine.run(20)
    assert machine.resets[0] == 901 + 90


def test_one_hung_raid_member_counts_as_a_hung_disk(machine: Machine) -> None:
    machine.put("sda3/inflight", "1 0\n")
    for request in range(31):
        machine.put("sda3/stat", f"{request} 0 0 0 0 0 0 0 1 0 0\n")
        machine.run(1)
    assert machine.watch.facts["local/hung/web1"] == "sdb3"


@pytest.mark.parametrize("connection", ["SyncSource", "SyncTarget", "PausedSyncT", "VerifyS", "VerifyT"])
def test_disk_is_not_reported_as_hung_while_a_request_waits_for_the_peer_in_a_resync_or_verify(
        machine: Machine, connection: str) -> None:
    assert machine.run(40, connection=connection, below=0) == {}
    assert "local/hung/web1" in machine.run(31, connection=connection)


def test_suspended_lvm_volume_is_reported_as_hung_although_it_shows_no_request(machine: Machine) -> None:
    assert machine.run(31, below=0)["local/hung/web1"] == "sda3, sdb3"


def test_pause_of_the_whole_machine_is_not_taken_for_a_hung_disk(machine: Machine) -> None:
    machine.run(2)
    machine.now += 600
    assert machine.run(2) == {}


@pytest.mark.parametrize("fact", [
    {"local/wrong/idle": "stalled"}, {"local/maintenance": "yes 3"}, {"local/hung/web1": "sda"},
    {"local/wrong/fence": "it needs ipmitool"},
])
def test_reboot_for_a_hung_disk_waits_until_the_peer_has_been_ready_for_a_deadtime(
        machine: Machine, fact: dict[str, str]) -> None:
    machine.theirs |= fact
    assert machine.run(130)["local/noreset"] and not machine.resets
    machine.theirs = THEIRS
    machine.run(3)
    assert machine.resets == [133]


def test_heartbeat_reports_that_it_lacks_the_permission_to_reboot_for_a_hung_disk(machine: Machine) -> None:
    machine.watch.reset = None
    assert machine.run(130)["local/noreset"] == "kc-heartbeat may not write to /proc/sysrq-trigger"


def test_hung_drbd_resource_with_an_invalid_guest_name_is_left_out_of_the_heartbeat(machine: Machine) -> None:
    (machine.root / "by-res/web1").rename(machine.root / "by-res/0 odd")
    assert list(machine.run(31)) == ["local/noreset"]


def test_raid_gets_ten_minutes_to_drop_a_member(machine: Machine) -> None:
    machine.raid()
    assert "RAID" in machine.run(600)["local/noreset"] and not machine.resets
    machine.run(3)
    assert machine.resets == [603]


@pytest.mark.parametrize(("level", "degraded", "other"),
                         [("raid0", 0, "0 0"), ("raid1", 1, "0 0"), ("raid1", 0, "0 1")])
def test_raid_that_needs_the_hung_disks_does_not_delay_the_reset(
        machine: Machine, level: str, degraded: int, other: str) -> None:
    machine.raid(level, degraded)
    machine.put("sda3/inflight", other)
    machine.run(121)
    assert machine.resets == [121]


def test_writes_hang_although_reads_succeed(machine: Machine) -> None:
    for read in range(31):
        machine.put("sdb3/stat", f"{read} 0 0 0 0 0 0 0 1 0 0\n")
        machine.run(1, read=read)
    assert machine.watch.facts.get("local/hung/web1") == "sdb3"


@pytest.mark.parametrize(("milliseconds", "facts"), [(18000, {"local/slow": "sdb3"}), (500, {})])
def test_disk_that_completes_a_write_every_second_is_slow_if_each_took_long(
        machine: Machine, milliseconds: int, facts: dict[str, str]) -> None:
    for request in range(40):
        machine.run(1, flushed=request, took=request * milliseconds)
    assert machine.run(59, open=0, below=0) == facts
    assert machine.run(1, open=0, below=0) == {}


def test_healthy_guests_get_their_time_to_shut_down_after_a_long_refusal(
        machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    machine.raid()
    machine.run(601)
    monkeypatch.setitem(MINE, "local/emptying", "yes")
    machine.run(121)
    assert machine.resets == [722]

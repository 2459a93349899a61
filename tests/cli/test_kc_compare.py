"""kc-compare, with a fake DRBD and kernel log."""

from pathlib import Path

import pytest

from kisscluster.backup.api import forget_compared
from kisscluster.base.state import State
from tests.cli.drbd_states import PRIMARY
from tests.cli.forked import LONGEST
from tests.cli.node import LOG_IN, SILENCE, FakeNode
from tests.cli.situations import call_and_node
from tests.lab.pair import slowness

pytestmark = pytest.mark.long

SECTORS = (96 << 20) // 512
DONE = "drbd web1/0 drbd11: Online verify done (total 1 sec; paused 0 sec; 4 K/sec)"
BAD = "drbd web1/0 drbd11: Out of sync: start=800, size=24 (sectors)"


class Comparison:
    """node1, which runs web1, with a kernel log and an ssh to node2."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.log = node, node.base / "kmsg"
        self.log.write_text(f"3,1,1,-;{BAD}\n")  # of an earlier comparison
        node.drbd("web1", PRIMARY)
        node.facts({"local/running/web1": ""})
        disk, link = node.base / "drbd11", node.base / "by-res/web1/0"
        with disk.open("wb") as stream:
            stream.truncate(SECTORS * 512)
        link.unlink()
        link.symlink_to(disk)
        self.set_compared(f"0:{SECTORS}")
        self.ssh("")
        self.kernel_logs(f"echo '6,1,1,-;{DONE}'")

    def ssh(self, script: str) -> None:
        logged = f'for line; do :; done; line=${{line%?}}; echo "there: ${{line##*>&2; }}" >> {self.node.log}'
        (self.node.base / "bin/ssh").write_text(f"#!/bin/sh\n{logged}\n{script}\n{LOG_IN}\n")

    def kernel_logs(self, script: str) -> None:
        """Set the script that writes the kernel's log for each portion."""
        self.node.answer("drbdadm", "--", f"{{ {script}; }} >> {self.log}")

    def compare(self, *options: str) -> tuple[int, str, str]:
        done = self.node.call("kc-compare", "--share", "100", *options, "web1", KC_KMSG=str(self.log))
        return done.returncode, done.stdout, done.stderr

    def set_compared(self, compared: str) -> None:
        """Record how much of the disk has ever been compared."""
        self.node.facts({"../lib/past/compare.once/web1": f"1797000000 {compared}"})

    def record(self, kind: str = "compare") -> str:
        file = self.node.lib / f"past/{kind}/web1"
        return file.read_text().partition(" ")[2].strip() if file.exists() else ""


@pytest.fixture
def pair(node: FakeNode) -> Comparison:
    return Comparison(node)


def test_compare_verifies_the_whole_disk_in_portions_and_records_the_result(pair: Comparison) -> None:
    assert pair.compare() == (0, "vm=web1 same=yes differing=0\n", "")
    assert pair.record() == "the same"
    setting = ["drbdadm net-options --verify-alg=crc32c web1"]
    back = ["there: /usr/libexec/kisscluster/drbdadm net-options --verify-alg= web1",
            "drbdadm net-options --verify-alg= web1"]
    called = [line for line in pair.node.called() if "kc-night" not in line]
    assert called == [
        back[0],
        *setting, f"drbdadm -- --start=0s --stop={1 << 17}s verify web1/0", *back,
        *setting, f"drbdadm -- --start={1 << 17}s --stop={SECTORS}s verify web1/0", *back]
    assert not (pair.node.run / "local/comparing").exists()


def test_compare_keeps_a_verify_alg_that_the_administrator_has_set(pair: Comparison) -> None:
    """A node that boots has that setting too."""
    show = pair.node.base / "bin/drbdsetup"
    show.write_text("#!/bin/sh\necho 'net { verify-alg \"sha1\"; }'\n")
    show.chmod(0o755)
    assert pair.compare()[0] == 0
    assert not [line for line in pair.node.called() if "verify-alg" in line]


def test_blocks_that_still_differ_when_compared_again_are_reported_and_shown_by_kc_status(pair: Comparison) -> None:
    pair.kernel_logs(f"case $2 in --start=0s|--start=800s) echo '3,1,1,-;{BAD}';; esac; echo '6,1,1,-;{DONE}'")
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n")
    assert pair.record() == "3 blocks of 4 KiB differ"
    assert "drbdadm -- --start=800s --stop=824s verify web1/0" in pair.node.called()
    status = pair.node.call("kc-status").stdout
    assert "unequal" not in status, "DRBD has no marked blocks: the copies were resynced since"
    assert "\n  compared  the copies of 1 of 2 guests; oldest: web1, 2" in status
    assert 'kisscluster_guest_compared_age_seconds{guest="web1"}' in pair.node.call("kc-metrics").stdout
    pair.node.drbd("web1", PRIMARY, oos=12)
    status = pair.node.call("kc-status").stdout
    assert "3 blocks of 4 KiB differ" in status and "\n    kc-compare --mend web1\n" in status


def test_compare_finds_differing_blocks_even_if_the_kernel_log_wraps_around(pair: Comparison) -> None:
    """The kernel's first line is overwritten before the portion ends."""
    proc, idle, verifying = (pair.node.base / name for name in ("proc", "idle", "verify"))
    idle.write_text(proc.read_text())
    verifying.write_text(idle.read_text().replace("cs:Connected ro:Primary", "cs:VerifyS ro:Primary"))
    line = f"3,1,1,-;{BAD}"
    pair.log.write_text("")
    pair.kernel_logs(f"""case $2 in --start=0s|--start=800s) cp {verifying} {proc}.1; mv {proc}.1 {proc}
        ( printf '%s\\n' '{line}'; sleep {1.5 * slowness():.1f}  # a portion takes its time
        printf '%{len(line)}s\\n' '' 1<> {pair.log}; echo '6,1,1,-;{DONE}'
        cp {idle} {proc}.1; mv {proc}.1 {proc} ) 2>&- & ;; *) echo '6,1,1,-;{DONE}' ;; esac""")
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n")


def add_difference(pair: Comparison, first: int = 0) -> None:
    """Make DRBD find a difference in the portion that begins at `first`, and copy it at the next connection."""
    for name, blocks in (("marked", 12), ("same", 0)):
        pair.node.drbd("web1", PRIMARY, oos=blocks)
        (pair.node.base / name).write_text((pair.node.base / "proc").read_text())
    proc = pair.node.base / "proc"
    marks = f"echo '3,1,1,-;{BAD}'; cat {proc.parent}/marked > {proc}"
    pair.kernel_logs(f"case $2 in --start={first}s|--start=800s) {marks};; esac; echo '6,1,1,-;{DONE}'")
    pair.node.answer("drbdadm", "connect", f"cat {proc.parent}/same > {proc}")


LEFTOVERS = "3 blocks of 4 KiB differ [leftovers]"


def find_leftovers(pair: Comparison, compared: int = 0) -> None:
    """Behind `compared`, every portion differs."""
    pair.set_compared(f"0:{compared}")
    add_difference(pair, compared)
    marks = f"echo '3,1,1,-;{BAD}'; cat {pair.node.base}/marked > {pair.node.base}/proc"
    pair.kernel_logs(f"test $2 = --start=0s -a {compared} != 0 || {{ {marks}; }}; echo '6,1,1,-;{DONE}'")
    assert pair.compare("--nightly")[:2] == (1, "vm=web1 same=no differing=3\n")


def steps(pair: Comparison) -> list[str]:
    """Where each portion began, and each disconnect."""
    calls = [line.split() for line in pair.node.called() if line.startswith("drbdadm ")]
    return [words[2].removeprefix("--start=") if "verify" in words else words[1]
            for words in calls if "verify" in words or "disconnect" in words]


def test_first_comparison_stops_at_old_data_copies_nothing_and_warns_also_after_a_resync(pair: Comparison) -> None:
    """A resync would make the peer's good copy Inconsistent, and any reconnect resyncs all that DRBD has marked."""
    for _ in range(2):
        find_leftovers(pair)
        assert steps(pair) == ["0s", "800s"]
        assert (pair.record(), pair.record("compare.place")) == (LEFTOVERS, "finished")
        assert pair.record("compare.whole"), "or it would become overdue"
    pair.node.drbd("web1", PRIMARY)
    status = " ".join(pair.node.call("kc-status").stdout.split())
    assert "was not zeroed" in status and "cannot fail over" in status
    assert "kc-compare --mend --share 100 web1" in status


@pytest.mark.parametrize("marked", [12, 0])
def test_repair_of_old_data_compares_and_copies_the_rest_in_portions(pair: Comparison, marked: int) -> None:
    find_leftovers(pair)
    pair.node.drbd("web1", PRIMARY, oos=marked)
    pair.node.called()
    before = pair.node.snapshot()
    assert "drbdadm disconnect web1" in pair.compare("--mend", "-n")[1]
    assert (pair.node.called(), pair.node.snapshot()) == ([], before)
    code, answer, err = pair.compare("--mend")
    assert (code, answer) == (0, "vm=web1 same=yes differing=0\n")
    assert "comparing 96 MiB" in err and err.count("cannot fail over") == 1
    assert steps(pair) == (["disconnect"] if marked else []) + ["0s", "disconnect", "131072s", "disconnect"]
    assert (pair.record(), pair.record("compare.once")) == ("the same", f"0:{SECTORS}")


def test_interrupted_repair_of_old_data_keeps_the_warning_and_continues(pair: Comparison) -> None:
    find_leftovers(pair)
    interrupt_at(pair, 131072, option="--mend")
    assert "was not zeroed" in " ".join(pair.node.call("kc-status").stdout.split())
    assert pair.compare("--mend")[0] == 0
    assert steps(pair) == ["131072s", "disconnect"]


def test_damage_in_space_that_was_seen_equal_is_reported_while_old_data_wait_for_their_repair(pair: Comparison) -> None:
    find_leftovers(pair, compared=1600)
    assert pair.record() == LEFTOVERS
    add_difference(pair)
    pair.node.drbd("web1", PRIMARY, oos=12)
    assert pair.compare("--nightly")[0] == 1 and pair.record() == "3 blocks of 4 KiB differ"


def test_new_guest_does_not_inherit_the_warning_about_a_retired_guests_old_data(pair: Comparison) -> None:
    find_leftovers(pair)
    forget_compared(call_and_node(pair.node)[1], "web1", [0])
    assert "was not zeroed" not in " ".join(pair.node.call("kc-status").stdout.split())


@pytest.mark.parametrize(("compared", "first", "result"), [
    (400, 400, LEFTOVERS), (1600, 0, "3 blocks of 4 KiB differ")])
def test_compare_of_a_grown_disk_tells_old_data_in_the_added_blocks_from_damage_in_the_others(
        pair: Comparison, compared: int, first: int, result: str) -> None:
    pair.set_compared(f"0:{compared}")
    add_difference(pair, first)
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n") and pair.record() == result
    assert "drbdadm disconnect web1" not in pair.node.called()


def test_compare_of_a_grown_disk_skips_new_space_until_earlier_damage_is_repaired(pair: Comparison) -> None:
    pair.set_compared("0:1600")
    add_difference(pair)
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.facts({"../lib/past/compare/web1": "1797000000 3 blocks of 4 KiB differ"})
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n")
    assert pair.record("compare.once") == "0:1600"
    assert "drbdadm disconnect web1" not in pair.node.called()


def test_difference_counts_as_old_data_on_the_first_run_after_an_earlier_release_found_the_copies_equal(
        pair: Comparison) -> None:
    """It does not record the disks: one may have been added or enlarged since."""
    (pair.node.lib / "past/compare.once/web1").unlink()
    pair.node.facts({"../lib/past/compare/web1": "1797000000 the same"})
    add_difference(pair)
    assert pair.compare()[0] == 1
    assert (pair.record(), pair.record("compare.once")) == (LEFTOVERS, "")


def test_compare_still_reports_differing_blocks_that_an_earlier_release_found(pair: Comparison) -> None:
    (pair.node.lib / "past/compare.once/web1").unlink()
    add_difference(pair)
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.facts({"../lib/past/compare/web1": "1797000000 3 blocks of 4 KiB differ"})
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n")
    assert "drbdadm disconnect web1" not in pair.node.called()


def interrupt_at(pair: Comparison, start: int, volume: int = 0, option: str = "--nightly") -> None:
    """Run a comparison that fails at this portion. A difference that was added is still found."""
    answers = {file: file.read_text() for file in (pair.node.base / "answers").iterdir()}
    for file, script in answers.items():
        file.write_text(f'test "$2 $5" != "--start={start}s web1/{volume}" || exit 11\n{script}')
    assert pair.compare(option)[0] == 69
    for file, script in answers.items():
        file.write_text(script)
    pair.node.called()


def starts(pair: Comparison) -> list[str]:
    """Run a comparison that finds no difference, and return where its portions began."""
    assert pair.compare("--nightly")[:2] == (0, "vm=web1 same=yes differing=0\n")
    calls = [line.split() for line in pair.node.called() if " verify " in line]
    return [f"{words[5].removeprefix('web1/')}:{words[2].removeprefix('--start=')}" for words in calls]


@pytest.mark.parametrize("compared", ["", f"0:{SECTORS}"])
def test_interrupted_comparison_continues_and_the_next_begins_anew(pair: Comparison, compared: str) -> None:
    pair.set_compared(compared)
    interrupt_at(pair, 131072)
    assert not pair.record()
    assert starts(pair) == ["0:131072s"]
    assert starts(pair) == ["0:0s", "0:131072s"]


def test_continued_comparison_includes_space_that_was_added_before_and_behind_its_place(pair: Comparison) -> None:
    def set_sizes(sectors: dict[int, int]) -> None:
        pair.node.volumes("web1", {volume: size * 512 for volume, size in sectors.items()}, 21)
        proc = pair.node.base / "proc"
        proc.write_text(proc.read_text().replace("ro:Secondary/", "ro:Primary/"))
        pair.node.facts({"drbd/web1": PRIMARY})

    pair.kernel_logs("for minor in 21 22 23; do echo \"6,1,1,-;block drbd$minor: Online verify done\"; done")
    set_sizes({0: 80, 2: 80, 10: 80})
    pair.set_compared("0:80 2:80 10:80")
    interrupt_at(pair, 0, volume=2)
    set_sizes({0: 160, 2: 80, 10: 160})
    interrupt_at(pair, 0, volume=2)
    assert starts(pair) == ["2:0s", "10:0s", "0:80s", "10:80s"]
    assert pair.record("compare.once") == "0:160 2:80 10:160"


@pytest.mark.parametrize("place", ["1797000000 0", "1797000000 0 -8 0", "9" * 30 + " 0 8 0"])
def test_comparison_begins_anew_if_its_place_is_damaged(pair: Comparison, place: str) -> None:
    pair.node.facts({"../lib/past/compare.place/web1": f"1797000000 {place}"})
    assert starts(pair) == ["0:0s", "0:131072s"]


def test_difference_is_an_alarm_before_the_end_and_counts_in_the_continued_comparison(pair: Comparison) -> None:
    add_difference(pair)
    interrupt_at(pair, 131072)
    assert "3 blocks of 4 KiB differ" in pair.node.call("kc-status").stdout
    code, answer, err = pair.compare("--nightly")
    assert (code, answer) == (1, "vm=web1 same=no differing=3\n") and "continuing the comparison" in err


def test_typed_comparison_finds_damage_in_the_part_that_an_interrupted_one_has_passed(pair: Comparison) -> None:
    interrupt_at(pair, 131072)
    add_difference(pair)
    assert pair.compare()[:2] == (1, "vm=web1 same=no differing=3\n")


def test_continued_comparison_keeps_a_difference_that_was_recorded_after_its_place(pair: Comparison) -> None:
    add_difference(pair)
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.facts({"../lib/past/compare.place/web1": "1797000100 1797000000 0 131072 0",
                     "../lib/past/compare/web1": "1797090000 3 blocks of 4 KiB differ"})
    assert pair.compare("--nightly")[:2] == (1, "vm=web1 same=no differing=3\n")


def test_copies_are_not_called_equal_before_new_space_that_waited_for_a_repair_is_compared(pair: Comparison) -> None:
    pair.set_compared("0:131072")
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.facts({"../lib/past/compare/web1": "1797000000 3 blocks of 4 KiB differ"})
    assert starts(pair) == ["0:0s", "0:131072s"]


def test_repair_between_two_runs_keeps_the_place_and_clears_the_count(pair: Comparison) -> None:
    add_difference(pair)
    interrupt_at(pair, 131072)
    assert pair.compare("--mend")[0] == 0
    assert starts(pair) == ["0:131072s"]


def test_repair_of_a_part_does_not_pass_for_a_whole_comparison(pair: Comparison) -> None:
    add_difference(pair)
    interrupt_at(pair, 131072)
    assert "the comparison is unfinished" in pair.compare("--mend")[2]
    assert "the copies of 1 of" not in pair.node.call("kc-status").stdout


def test_repair_during_a_run_clears_the_count(pair: Comparison) -> None:
    repair = f"echo 1797000000 the same > {pair.node.lib}/past/compare/web1"
    pair.kernel_logs(f"case $2 in --start=131072s) {repair};; *) echo '3,1,1,-;{BAD}';; esac; echo '6,1,1,-;{DONE}'")
    assert pair.compare()[:2] == (0, "vm=web1 same=yes differing=0\n")


def test_repair_does_not_disconnect_while_a_portion_is_compared(pair: Comparison) -> None:
    lock = "lock/compare:portion"
    pair.kernel_logs(f"flock -n {pair.node.run / lock} true || echo '6,1,1,-;{DONE}'")
    assert starts(pair), "each portion holds the lock"
    pair.node.drbd("web1", PRIMARY, oos=12)
    with State(str(pair.node.run)).lock(lock, 0):
        assert pair.compare("--mend", "--timeout", "0.1")[0] == 75
    assert not pair.node.called()


def test_block_that_is_equal_when_compared_again_is_not_reported(pair: Comparison) -> None:
    """The guest was writing it at that moment."""
    pair.kernel_logs(f"test $2 != --start=0s || echo '3,1,1,-;{BAD}'; echo '6,1,1,-;{DONE}'")
    assert pair.compare()[0] == 0
    assert pair.record() == "the same"


@pytest.mark.parametrize(("facts", "status", "why"), [
    ({"links": str(SILENCE)}, 75, "node2 is not heard"),
    ({"peer/local/comparing": "web2"}, 75, "node2 is comparing another guest"),
    ({"plan": "start:web2"}, 75, "guests start or move"),
    ({"local/maintenance": "yes 1"}, 75, "maintenance is on"),
    ({"links": str(SILENCE), "peer/local/version": None}, 75, "node2 is not heard"),
    ({"local/running/web1": None}, 1, "web1 does not run"),
])
def test_compare_refuses_with_a_reason_while_the_cluster_is_busy_or_not_ready(
        pair: Comparison, facts: dict[str, str | None], status: int, why: str) -> None:
    pair.node.facts(facts)
    code, answer, err = pair.compare()
    assert (code, answer, why in err) == (status, "", True), err
    assert not [line for line in pair.node.called() if "verify" in line]
    assert not pair.record()


def test_compare_does_not_start_without_ssh_to_the_peer(pair: Comparison) -> None:
    pair.ssh("echo 'Permission denied' >&2; exit 255")
    code, _, err = pair.compare()
    assert code == 69 and "ssh node2: " in err
    assert not [line for line in pair.node.called() if "crc32c" in line]


def test_compare_succeeds_although_ssh_to_the_peer_fails_once(pair: Comparison) -> None:
    again = pair.node.base / "again"
    pair.ssh(f"echo >> {again}; test $(wc -l < {again}) != 2 || exit 255")
    assert pair.compare()[0] == 0 and pair.record() == "the same"


def peer_dies(pair: Comparison) -> str:
    """A shell command after which the heartbeat and DRBD have lost the peer."""
    proc, links = pair.node.base / "proc", pair.node.run / "links"
    lost, silent = (pair.node.base / name for name in ("lost", "silent"))
    lost.write_text(proc.read_text().replace("cs:Connected", "cs:WFConnection").replace("/UpToDate", "/DUnknown"))
    silent.write_text(f"{SILENCE}\n")
    return f"{{ mv {silent} {links}; mv {lost} {proc}; }}"


def assert_ends_without_peer(pair: Comparison, *options: str) -> None:
    """A command that waits for its timeout is killed before, and fails the test."""
    code, answer, err = pair.compare("--timeout", str(2 * LONGEST), *options)
    assert (code, answer, "node2 is not heard" in err) == (75, "", True), err
    assert not pair.record() and not (pair.node.run / "local/comparing").exists()
    settings = [line for line in pair.node.called() if line.startswith("drbdadm net-options")]
    assert settings[-1:] in ([], ["drbdadm net-options --verify-alg= web1"])


def test_compare_ends_when_the_peer_dies_during_a_drbd_verify(pair: Comparison) -> None:
    pair.kernel_logs(peer_dies(pair))
    pair.ssh(f"test -e {pair.node.base}/lost || exit 255")
    assert_ends_without_peer(pair)


def test_compare_ends_when_the_peer_dies_in_the_pause_between_two_drbd_verify_runs(pair: Comparison) -> None:
    """The portion takes four seconds, so the pause would outlast LONGEST."""
    pair.kernel_logs(f"sleep 4; echo '6,1,1,-;{DONE}'; ( sleep 1; {peer_dies(pair)} ) >&- 2>&- & :")
    assert_ends_without_peer(pair, "--share", "1")


def test_repair_ends_when_the_peer_dies_while_blocks_are_copied(pair: Comparison) -> None:
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.answer("drbdadm", "connect", peer_dies(pair))
    assert_ends_without_peer(pair, "--mend")


def test_compare_prints_the_error_when_drbd_refuses_to_verify(pair: Comparison) -> None:
    pair.node.answer("drbdadm", "--", "echo 'State change failed: (-15)' >&2; exit 11")
    code, _, err = pair.compare()
    assert code == 69 and "State change failed: (-15)" in err
    assert pair.node.called()[-1] == "drbdadm net-options --verify-alg= web1"


def test_compare_fails_if_the_kernel_never_logs_the_end_of_a_drbd_verify(pair: Comparison) -> None:
    pair.kernel_logs("true")
    code, _, err = pair.compare()
    assert code == 69 and "DRBD does not finish" in err and not pair.record()


def test_dry_run_of_compare_prints_the_commands_and_changes_nothing(pair: Comparison) -> None:
    before = pair.node.snapshot()
    assert pair.compare("-n")[:2] == (0, "drbdadm net-options --verify-alg=crc32c web1\n"
                                         f"drbdadm -- --start=0s --stop={SECTORS}s verify web1/0\n")
    assert (pair.node.called(), pair.node.snapshot()) == ([], before)


def test_compare_mend_marks_the_local_disk_as_newer_and_reconnects_drbd_to_copy_differences(pair: Comparison) -> None:
    ahead: Path = pair.node.ahead("web1")
    assert pair.compare("--mend")[0] == 107 and not pair.record(), "no comparison has found a difference"
    pair.node.drbd("web1", PRIMARY, oos=12)
    mended = pair.node.base / "mended"
    mended.write_text((pair.node.base / "proc").read_text().replace("oos:12", "oos:0"))
    pair.node.answer("drbdadm", "connect", f"cat {mended} > {pair.node.base}/proc")
    pair.node.answer("drbdadm", "disconnect", f"test -e {ahead} && echo marked >> {pair.node.log}")
    risk = "kc-compare: web1: copying up to 1 MiB, about 1 s at 1 Gbit/s. "
    risk += "Until then node2's copy is unusable, and the guest cannot fail over\n"
    assert pair.compare("--mend") == (0, "vm=web1 same=yes differing=0\n", risk)
    called = [line for line in pair.node.called() if "kc-night" not in line]
    assert called == ["drbdadm disconnect web1", "marked", "drbdadm connect web1"]
    assert pair.record() == "the same"


def test_mend_is_refused_during_a_resync_and_marks_no_disk_as_newer_if_drbd_cannot_disconnect(pair: Comparison) -> None:
    pair.node.drbd("web1", PRIMARY, oos=12)
    pair.node.answer("drbdadm", "disconnect", "exit 11")
    assert pair.compare("--mend")[0] == 69
    assert not pair.node.ahead("web1").exists()
    pair.node.drbd("web1", "SyncSource Primary/Secondary UpToDate/Inconsistent r")
    assert pair.compare("--mend")[0] == 107


@pytest.mark.parametrize(("options", "code", "outcome"), [([], 69, "not compared"), (["--mend"], 107, "not repaired")])
def test_compare_refuses_while_the_peer_is_not_installed(
        alone: FakeNode, options: list[str], code: int, outcome: str) -> None:
    alone.facts({"peer/local/version": None})
    done = alone.call("kc-compare", "web1", *options)
    assert (done.returncode, done.stderr) == (code, f"kc-compare: web1: {outcome}: node2 is not installed yet\n")
    assert not alone.called()

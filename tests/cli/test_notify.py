"""kc-notify: who is told what, once, and again when it is well."""

from __future__ import annotations

import email
import fcntl
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.node import DEAD, HEALTHY, FakeNode, status, until, within
from tests.cli.test_status import healthy

NOTE = """\
#!/bin/sh
{{ echo "$KC_EVENT|$KC_LEVEL|$KC_ABOUT|$(echo "$KC_COMMAND" | paste -sd '#')"; echo "$2"; cat; echo ----; }} >> {out}
{rest}
"""


class Told:
    """A healthy node with programs that write down what they are told."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.folder = node, node.etc / "notify.d"
        self.folder.mkdir()
        healthy(node)
        self.program("pager")

    def program(self, name: str, rest: str = "") -> Path:
        file = self.folder / name
        file.write_text(NOTE.format(out=self.node.base / f"{name}.out", rest=rest))
        file.chmod(0o755)
        return file

    def heard(self, name: str = "pager") -> list[str]:
        """The messages since the last look."""
        file = self.node.base / f"{name}.out"
        text = file.read_text() if file.exists() else ""
        file.unlink(missing_ok=True)
        return text.split("----\n")[:-1]

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.node.call("kc-notify", *arguments)

    def pass_time(self, seconds: float = 130) -> None:
        """Whatever has changed has been so for that long."""
        for mark in (self.node.run / "news").glob("*"):
            then = time.time() - seconds
            os.utime(mark, (then, then))

    def rewrite(self, word: str, value: int) -> None:
        """What is remembered of web1 was long ago."""
        for root in (self.node.run, self.node.lib):
            file = root / "told/down.web1"
            file.write_text(re.sub(rf"\b{word}=\d+", f"{word}={value}", file.read_text()))

    def both_tell(self) -> None:
        """For an hour."""
        self.node.facts({"local/tells": "yes", "peer/local/tells": "yes", "peer/local/lan": "steady"})
        for fact in ("local/tells", "peer/local/tells"):
            os.utime(self.node.run / fact, (time.time() - 3600,) * 2)

    def after_a_while(self, *arguments: str) -> list[str]:
        """The timer twice, and what the pager heard."""
        self.run()
        self.pass_time()
        self.run(*arguments)
        return self.heard()

    def stop(self, *vms: str) -> None:
        """They are down, though nobody stopped them."""
        for vm in vms:
            self.node.drbd(vm, "Connected Secondary/Secondary UpToDate/UpToDate r")
            self.node.facts({f"local/running/{vm}": None, f"peer/local/running/{vm}": None, f"peer/drbd/{vm}": None})
            self.node.facts({f"local/failed/{vm}": ""})

    def start(self) -> None:
        self.node.facts({f"local/failed/{vm}": None for vm in ("web1", "web2")})
        healthy(self.node)


@pytest.fixture
def told(node: FakeNode) -> Told:
    return Told(node)


def test_nothing_is_told_of_a_healthy_pair(told: Told) -> None:
    assert told.after_a_while() == []


def test_what_is_wrong_is_told_once_and_its_end_too(told: Told) -> None:
    told.stop("web1", "web2")
    assert told.run().returncode == 0 and told.heard() == [], "it may be for a moment only"
    told.pass_time(25)
    assert told.run().returncode == 0 and told.heard() == []
    told.pass_time(7500)
    assert told.run().returncode == 0
    (message,) = told.heard()
    head, subject, text, *more = message.splitlines()
    commands = [f"journalctl -u kc-vm@{vm} -n 20; kc-vm-start {vm}" for vm in ("web1", "web2")]
    assert head == f"wrong|critical|web1 web2|{'#'.join(commands)}"
    assert subject == "demo: critical: web1, web2: not running"
    assert text == "web1, web2: not running: its QEMU failed again and again on node1"
    assert {f"    {command}" for command in commands} <= set(more) and "Sent by: node1, of the pair demo" in more
    assert told.after_a_while() == [], "told already"
    told.start()
    (message,) = told.after_a_while()
    assert message.startswith("well|notice|web1 web2|\ndemo: web1, web2 recovered after 2 hours; it was: not running")
    assert told.after_a_while() == [] and not list((told.node.lib / "told").iterdir())


def test_what_ends_before_the_next_look_has_not_been_well_since_it_began(told: Told) -> None:
    told.stop("web1")
    told.run()
    told.pass_time(600)
    told.run()
    assert len(told.heard()) == 1
    told.start()
    assert told.run().returncode == 0 and told.heard() == [], "well for no time yet"
    told.pass_time(130)
    told.run()
    (message,) = told.heard()
    assert "web1 recovered after 7 minutes" in message


def test_while_kc_configure_is_at_work_the_nodes_differ(told: Told) -> None:
    told.node.facts({"peer/local/config": "12345678"})
    (told.node.run / "lock").mkdir(exist_ok=True)
    with (told.node.run / "lock/configure").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert told.after_a_while() == []
    assert ["the nodes' configuration differs" in one for one in told.after_a_while()] == [True]


def test_a_reboot_repeats_nothing_and_forgets_nothing(told: Told) -> None:
    told.stop("web1")
    assert len(told.after_a_while()) == 1
    for folder in ("told", "news"):                             # /run is empty after it
        for file in (told.node.run / folder).glob("*"):
            file.unlink()
    assert told.after_a_while() == []
    told.start()
    assert len(told.after_a_while()) == 1


@pytest.mark.parametrize("broken", ["", "since=1 until=0", "since=x until=0 at=1 tried=1 by=me owed= level=3 text=a"])
def test_a_broken_memory_has_it_told_again(told: Told, broken: str) -> None:
    told.stop("web1")
    assert len(told.after_a_while()) == 1
    for root in (told.node.run, told.node.lib):
        (root / "told/down.web1").write_text(broken)
    assert len(told.after_a_while()) == 1


def test_a_dead_node_is_one_message_with_the_guests_that_run_here_now(told: Told) -> None:
    node = told.node
    node.links(DEAD)
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    node.drbd("web2", "WFConnection Primary/Unknown UpToDate/Outdated r")
    node.facts({"local/running/web2": "", "peer/drbd/web2": "Connected Primary/Secondary UpToDate/UpToDate r"})
    node.facts({"peer/local/leaving": ""})
    (message,) = told.after_a_while()
    assert "\nnode2 had announced a shutdown or reboot.\n" in message
    assert message.startswith("wrong|critical|node2|kc-status\ndemo: critical: node2 is dead; all guests run\nnode2 is")
    assert "\nNow running on node1: web2\n" in message
    node.links(HEALTHY)
    node.facts({"peer/local/running/web2": None, "peer/local/leaving": None})
    for vm in ("web1", "web2"):
        node.drbd(vm, "SyncSource Primary/Secondary UpToDate/Inconsistent r")
    assert told.after_a_while() == [], "the next takeover would still fail"
    node.facts({"local/running/web2": None})
    healthy(node)
    (message,) = told.after_a_while()
    _, subject, text, *_ = message.splitlines()
    assert text.startswith("node2 recovered after ")
    assert subject.startswith("demo: node2 recovered after ") and subject.endswith("; it was: node2 is dead")


def test_the_progress_of_a_resync_repeats_no_message(told: Told) -> None:
    told.stop("web1")
    assert len(told.after_a_while()) == 1
    for percent in (10, 60):
        told.node.drbd("web2", "SyncTarget Secondary/Primary Inconsistent/UpToDate r", 100_000 - 1000 * percent)
        told.node.progress("web2", f"{percent}.0% ({100 - percent}000/100000)K", "0:01:00 speed: 900 (900) K/sec")
        assert f"resync at {percent} %" in told.node.call("kc-status").stdout and told.after_a_while() == []


def test_of_two_nodes_one_tells(told: Told) -> None:
    """The second of kisscluster.conf leaves it to the first, as long as that says that it tells, and has a LAN."""
    told.stop("web1")
    conf = told.node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace("node1", "first").replace("node2", "node1").replace("first", "node2"))
    told.both_tell()
    assert told.after_a_while() == []
    told.node.facts({"peer/local/wrong/notify": "its mail fails"})
    assert len([one for one in told.after_a_while() if "|web1|" in one]) == 1, "it may not have been told there"


def test_each_node_says_what_it_has_told_and_the_other_one_does_not_tell_that_again(told: Told) -> None:
    """Whoever has the duty at that moment."""
    told.stop("web1")
    told.both_tell()
    told.node.facts({"peer/local/told/list": "yes", "peer/local/told/down.web1": f"{time.time() - 60:.0f}"})
    assert not [one for one in told.after_a_while() if "|web1|" in one]
    told.stop("web2")
    assert len([one for one in told.after_a_while() if "|web2|" in one]) == 1
    names = {file.name for file in (told.node.run / "local/told").iterdir()}
    assert "down.web2" in names and "down.web1" not in names
    told.start()
    told.after_a_while()
    assert not (told.node.run / "local/told/down.web2").exists()


def test_what_the_other_node_was_to_tell_long_ago_is_not_told_again_when_it_dies(told: Told) -> None:
    told.stop("web1")
    told.both_tell()
    told.node.links(HEALTHY.replace("lan=steady", "lan=gone"))
    assert told.after_a_while() == []
    told.rewrite("at", int(time.time()) - 3600)
    told.node.facts({"peer/local/tells": None})
    assert not [one for one in told.after_a_while() if "|web1|" in one]


def test_a_program_that_fails_or_hangs_holds_up_no_other_and_is_called_again(told: Told) -> None:
    told.program("broken", "echo no route >&2; exit 7")
    told.program("hangs", "sleep 1000 & echo $! > $0.child; wait")
    told.stop("web1")
    told.run()
    told.pass_time()
    done = told.run(*within(1))
    assert done.returncode == 69
    assert 'broken failed: exit status 7: "no route"' in done.stderr and "hangs failed: exit status 124" in done.stderr
    assert len(told.heard()) == len(told.heard("broken")) == len(told.heard("hangs")) == 1
    assert not status(int((told.folder / "hangs.child").read_text()))
    assert "kc-notify --test" in told.node.call("kc-status").stdout
    told.program("broken")
    told.program("hangs")
    told.rewrite("tried", 1)
    assert told.run().returncode == 0
    assert told.heard() == [] and len(told.heard("broken")) == len(told.heard("hangs")) == 1
    assert "kc-notify --test" not in told.node.call("kc-status").stdout


def test_a_program_that_works_again_is_not_told_that_it_failed(told: Told) -> None:
    told.program("broken", "exit 7")
    told.stop("web1")
    told.after_a_while()
    assert len([one for one in told.after_a_while() if "broken failed" in one]) == 1
    told.program("broken")
    told.heard("broken")
    for root in (told.node.run, told.node.lib):
        for file in (root / "told").iterdir():
            file.write_text(re.sub(r"\btried=\d+", "tried=1", file.read_text()))
    told.run()
    (message,) = told.heard("broken")
    assert "|web1|" in message


def test_only_programs_are_called(told: Told) -> None:
    for name in ("pager~", "pager.dpkg-old", ".pager"):
        told.program(name)
    told.program("later").chmod(0o644)
    done = told.run("--test")
    assert done.returncode == 0 and done.stdout == "done=pager failed=''\n"
    assert "later is not run" in done.stderr and "pager.dpkg-old is not run" in done.stderr
    (message,) = told.heard()
    assert message.startswith("test|notice|node1|\ndemo: node1: this is only a test\n")
    assert not [name for name in ("pager~", "pager.dpkg-old", ".pager", "later") if told.heard(name)]


def test_a_test_without_a_program_or_with_one_that_fails_says_so(told: Told) -> None:
    told.program("pager", "exit 3")
    done = told.run("--test")
    assert done.returncode == 69 and "pager: exit status 3" in done.stderr
    (told.folder / "pager").unlink()
    done = told.run("--test")
    assert done.returncode == 69 and "no notification is sent" in done.stderr


def test_a_dry_run_shows_the_calls_and_changes_nothing(told: Told) -> None:
    told.stop("web1")
    told.run()
    told.pass_time()
    before = told.node.snapshot()
    done = told.run("-n")
    assert f"| {told.folder}/pager wrong 'demo: critical: web1: not running" in done.stdout
    assert told.node.snapshot() == before and told.heard() == []


def test_a_disk_that_is_full_or_read_only_has_it_told_once_all_the_same(told: Told) -> None:
    """What cannot be kept for the next boot is kept for this one."""
    told.stop("web1")
    (told.node.lib / "told/down.web1").mkdir(parents=True)      # nothing can be written there, nor removed
    assert len(told.after_a_while()) == 1
    assert told.after_a_while() == []
    told.start()
    assert len(told.after_a_while()) == 1
    assert told.after_a_while() == []


def test_killed_half_way_it_is_told_again(told: Told) -> None:
    here = told.node.base / "here"
    told.program("pager", f"echo $$ > {here}.new; mv {here}.new {here}; exec sleep 60")
    told.stop("web1")
    told.run()
    told.pass_time()
    with told.node.started("kc-notify"):
        until(here.exists)
    os.kill(int(here.read_text()), signal.SIGKILL)
    told.heard()
    told.program("pager")
    assert told.run().returncode == 0
    assert len(told.heard()) == 1


def test_the_journal_has_the_priority(told: Told) -> None:
    """As under systemd, which tells a service by JOURNAL_STREAM that the journal reads it."""
    told.stop("web1")
    told.run()
    told.pass_time()
    with open(told.node.base / "journal", "w+") as stream:
        stat = os.fstat(stream.fileno())
        environment = {**told.node.environment(), "JOURNAL_STREAM": f"{stat.st_dev}:{stat.st_ino}"}
        with told.node.beating():
            subprocess.run(told.node.argv("kc-notify"), env=environment, stderr=stream, check=True)
        stream.seek(0)
        assert stream.read().startswith("<3>kc-notify: web1: not running")


def test_words_of_the_peer_keep_nobody_from_being_told(told: Told) -> None:
    """Its kc-heartbeat's user may have written anything there."""
    (told.node.run / "peer/local/wrong").mkdir(parents=True)
    (told.node.run / "peer/local/wrong/state").write_bytes(b"full\0 of\x1b[2J\xff")
    (told.node.run / f"peer/local/wrong/{'x' * 250}").write_bytes(b"a name that no node tells")
    messages = told.after_a_while()
    assert len(messages) == 1 and "node2: full? of?[2J" in messages[0]
    assert told.after_a_while() == []


MAIL = Path(__file__).resolve().parents[2] / "etc/kisscluster/notify.d/mail"


def test_mail_goes_to_root_where_there_is_a_mail_server(told: Told) -> None:
    (told.folder / "mail").symlink_to(MAIL)
    done = told.run("--test")
    assert done.stdout == "done=pager failed=mail\n" and "no mail: there is no sendmail" in done.stderr
    told.heard()
    told.stop("web1")
    assert len(told.after_a_while()) == 1 and not (told.node.run / "local/wrong/notify").exists(), "that is no trouble"
    sendmail = told.node.base / "bin/sendmail"
    sendmail.write_text(f'#!/bin/sh\necho "$*" > {told.node.base}/mail; cat >> {told.node.base}/mail\n')
    sendmail.chmod(0o755)
    told.run("--test")
    head, _, body = (told.node.base / "mail").read_text().partition("\n\n")
    assert head.splitlines()[1:3] == ["To: root", "Subject: demo: node1: this is only a test"]
    assert body.startswith("node1: this is only a test\n")
    sendmail.write_text("#!/bin/sh\nexit 75\n")
    assert "mail: exit status 75" in told.run("--test").stderr


def test_a_mail_carries_the_picture_of_a_guest_that_does_not_boot(tmp_path: Path) -> None:
    """One of its own: whoever has written into `mail` would be asked by dpkg about another text of ours."""
    for folder in ("bin", "screen"):
        (tmp_path / folder).mkdir()
    picture, sendmail = tmp_path / "screen/web1.bad.png", tmp_path / "bin/sendmail"
    picture.write_bytes(bytes(range(256)) * 9)
    picture.with_suffix(".txt").write_text("Kernel panic")
    sendmail.write_text(f"#!/bin/sh\nexec cat > {tmp_path}/mail\n")
    sendmail.chmod(0o755)
    text = f"web1: does not boot; its screen: {picture} on node1; others: {tmp_path}/screen/gone.png"
    there = {"PATH": f"{sendmail.parent}:/usr/bin:/bin", "KC_SUBJECT": "it", "KC_STATE_DIR": str(tmp_path)}
    program = MAIL.with_name("picture")
    subprocess.run([program], input="web1: not running", env=there, text=True, check=True)
    assert not (tmp_path / "mail").exists()
    subprocess.run([program], input=text, env=there, text=True, check=True)
    sent = email.message_from_string((tmp_path / "mail").read_text())
    assert (sent["To"], sent["Subject"], sent.get_content_type()) == ("root", "it", "multipart/mixed")
    parts = {part.get_content_type(): part.get_payload(decode=True) for part in list(sent.walk())[1:]}
    assert parts == {"text/plain": b"Kernel panic", "image/png": picture.read_bytes()}


def test_a_firewall_is_looked_at_for_both_nodes(told: Told) -> None:
    """kc-status asks no program; rules that cannot be read are no reason to complain for ever."""
    words, bridged = told.node.run / "local/wrong/bridged", told.node.base / "root/proc/sys/net/bridge"
    bridged.mkdir(parents=True)
    (bridged / "bridge-nf-call-iptables").write_text("1\n")
    told.node.answer("nft", "--stateless", f"cat {MAIL.parents[3]}/tests/samples/firewall/docker.nft")
    (message,) = told.after_a_while()
    assert "node1's firewall cuts the guests on br0 off from the LAN" in message
    assert words.read_text().endswith(" [bridged]\n")
    told.node.answer("nft", "--stateless", "exit 1")
    told.run()
    assert not words.exists()


def test_missing_backups_are_reported_again_each_week(told: Told) -> None:
    (told.node.lib / "past/backup").mkdir(parents=True)
    (told.node.lib / "past/backup/web1").write_text(f"{time.time() - 86400:.0f} /srv/backup/last\n")
    for days, messages in ((0, 1), (6.9, 0), (7.1, 1), (0, 0), (7.1, 1)):
        for file in [root / "told/backup.web1" for root in (told.node.run, told.node.lib)] * bool(days):
            file.write_text(re.sub(r"\bat=\d+", f"at={time.time() - days * 86400:.0f}", file.read_text()))
        assert [text.split("|")[:3] for text in told.after_a_while()] == [["wrong", "warning", "web1"]] * messages

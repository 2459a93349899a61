"""kc-notify reports each problem once, and again when it has ended."""

import email
import fcntl
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import pytest

from kisscluster.base.finding import finding
from tests.cli.drbd_states import FAILED_FROZEN, PRIMARY, PRIMARY_ALONE
from tests.cli.node import DEAD, HEALTHY, put, status, until, within
from tests.cli.notifier import Notifier
from tests.cli.situations import make_healthy

MAIL = Path(__file__).resolve().parents[3] / "etc/kisscluster/notify.d/mail"


def test_healthy_pair_sends_no_notification(notifier: Notifier) -> None:
    assert notifier.after_a_while() == []


def test_problem_and_its_recovery_are_each_notified_once(notifier: Notifier) -> None:
    notifier.stop("web1", "web2")
    assert notifier.run().returncode == 0 and notifier.received() == [], "it may be a passing fault"
    notifier.pass_time(25)
    assert notifier.run().returncode == 0 and notifier.received() == []
    notifier.pass_time(7500)
    assert notifier.run().returncode == 0
    (message,) = notifier.received()
    head, subject, text, *more = message.splitlines()
    commands = [f"journalctl -u kc-vm@{vm} -n 20; kc-vm-start {vm}" for vm in ("web1", "web2")]
    assert head == f"wrong|critical|web1 web2|{'#'.join(commands)}"
    assert subject == "demo: critical: web1, web2: not running: its QEMU failed again and again on node1"
    assert text == "web1, web2: not running: its QEMU failed again and again on node1"
    assert {f"    {command}" for command in commands} <= set(more) and "Sent by: node1, of the pair demo" in more
    assert notifier.after_a_while() == [], "already notified"
    notifier.start()
    (message,) = notifier.after_a_while()
    assert message.startswith("well|notice|web1 web2|\ndemo: web1, web2 recovered after 2 hours; it was: not running")
    assert notifier.after_a_while() == [] and not list((notifier.node.lib / "told").iterdir())


def test_different_configurations_are_not_notified_while_kc_configure_runs(notifier: Notifier) -> None:
    notifier.node.facts({"peer/local/config": "12345678"})
    (notifier.node.run / "lock").mkdir(exist_ok=True)
    with (notifier.node.run / "lock/configure").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert notifier.after_a_while() == []
    assert ["the nodes' configuration differs" in one for one in notifier.after_a_while()] == [True]


def test_dead_peer_is_one_notification_that_lists_the_guests_taken_over(notifier: Notifier) -> None:
    node = notifier.node
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    node.drbd("web2", PRIMARY_ALONE)
    node.facts({"local/running/web2": "", "peer/drbd/web2": PRIMARY})
    node.facts({"peer/local/leaving": ""})
    (message,) = notifier.after_a_while()
    assert "\nnode2 had announced a shutdown or reboot.\n" in message
    assert message.startswith("wrong|critical|node2|kc-status\ndemo: critical: node2 is dead; all guests run\nnode2 is")
    assert "\nNow running on node1: web2\n" in message
    node.links(HEALTHY)
    node.facts({"peer/local/running/web2": None, "peer/local/leaving": None})
    for vm in ("web1", "web2"):
        node.drbd(vm, "SyncSource Primary/Secondary UpToDate/Inconsistent r")
    assert notifier.after_a_while() == [], "the next failover would still fail"
    node.facts({"local/running/web2": None})
    make_healthy(node)
    (message,) = notifier.after_a_while()
    _, subject, text, *_ = message.splitlines()
    assert text.startswith("node2 recovered after ")
    assert subject.startswith("demo: node2 recovered after ") and subject.endswith("; it was: node2 is dead")


@pytest.mark.parametrize(("facts", "end"), [
    ({}, "all guests run"),
    ({"local/running/web1": None, "local/stopped/web1": "yes 1"}, "all guests run"),
    ({"local/running/web1": None, "local/failed/web1": ""}, "down: web1"),
    ({"hung/web1": "sda", "local/hung/web1": "sda"}, "down: web1"),
    ({"local/halted/web1": "io-error"}, "down: web1"),
    ({"peer/local/halted/web2": "paused"}, "down: web2"),
    ({"peer/drbd/web2": FAILED_FROZEN}, "down: web2"),
])
def test_subject_of_another_alarm_names_the_guests_that_are_down(notifier: Notifier, facts: dict, end: str) -> None:
    notifier.node.facts({**facts, "local/wrong/raid": "md0 has lost a disk"})
    (message,) = [one for one in notifier.after_a_while() if "md0" in one]
    assert message.splitlines()[1].endswith(f"md0 has lost a disk; {end}")


def test_guest_that_is_frozen_on_this_node_is_down_and_not_listed_as_running(notifier: Notifier) -> None:
    notifier.node.drbd("web1", FAILED_FROZEN)
    notifier.node.facts({"local/wrong/raid": "md0 has lost a disk"})
    (message,) = [one for one in notifier.after_a_while() if "md0" in one]
    assert "; down: web1\n" in message and "\nRunning on node2: web2\n" in message


def test_alarm_about_an_interrupted_restore_does_not_report_that_all_guests_run(notifier: Notifier) -> None:
    notifier.node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    notifier.node.facts({"local/unfinished/web1": "yes 3 node1 kc-restore --yes web1"})
    (message,) = notifier.after_a_while()
    assert "was interrupted" in message and "all guests run" not in message.lower()


def test_progress_of_a_resync_repeats_no_notification(notifier: Notifier) -> None:
    notifier.stop("web1")
    assert len(notifier.after_a_while()) == 1
    for percent in (10, 60):
        notifier.node.drbd("web2", "SyncTarget Secondary/Primary Inconsistent/UpToDate r", 100_000 - 1000 * percent)
        notifier.node.progress("web2", f"{percent}.0% ({100 - percent}000/100000)K", "0:01:00 speed: 900 (900) K/sec")
        assert f"resync at {percent} %" in notifier.node.call("kc-status").stdout and notifier.after_a_while() == []


def test_failing_or_hanging_hook_blocks_no_other_and_is_retried(notifier: Notifier) -> None:
    notifier.program("broken", "echo no route >&2; exit 7")
    notifier.program("hangs", "sleep 1000 & echo $! > $0.child; wait")
    notifier.stop("web1")
    notifier.run()
    notifier.pass_time()
    done = notifier.run(*within(1))
    assert done.returncode == 69
    assert 'broken failed: exit status 7: "no route"' in done.stderr and "hangs failed: exit status 124" in done.stderr
    assert len(notifier.received()) == len(notifier.received("broken")) == len(notifier.received("hangs")) == 1
    assert not status(int((notifier.folder / "hangs.child").read_text()))
    assert "kc-notify --test" in notifier.node.call("kc-status").stdout
    notifier.program("broken")
    notifier.program("hangs")
    notifier.edit_record("tried", 1)
    assert notifier.run().returncode == 0
    assert notifier.received() == [] and len(notifier.received("broken")) == len(notifier.received("hangs")) == 1
    assert "kc-notify --test" not in notifier.node.call("kc-status").stdout


def test_repaired_hook_gets_no_notification_of_its_own_failure(notifier: Notifier) -> None:
    notifier.program("broken", "exit 7")
    notifier.stop("web1")
    notifier.after_a_while()
    assert len([one for one in notifier.after_a_while() if "broken failed" in " ".join(one.split())]) == 1
    notifier.program("broken")
    notifier.received("broken")
    for root in (notifier.node.run, notifier.node.lib):
        for file in (root / "told").iterdir():
            file.write_text(re.sub(r"\btried=\d+", "tried=1", file.read_text()))
    notifier.run()
    (message,) = notifier.received("broken")
    assert "|web1|" in message


def test_alarm_about_the_peer_does_not_end_with_the_peers_death(notifier: Notifier) -> None:
    notifier.node.facts({"peer/local/wrong/raid": "md0 has lost a disk"})
    assert [message.split("|")[:3:2] for message in notifier.after_a_while()] == [["wrong", "node2"]]
    notifier.node.links(DEAD)
    assert {message.partition("|")[0] for message in notifier.after_a_while()} == {"wrong"}


def test_only_executable_hooks_with_valid_names_are_run(notifier: Notifier) -> None:
    for name in ("pager~", "pager.dpkg-old", ".pager"):
        notifier.program(name)
    notifier.program("later").chmod(0o644)
    done = notifier.run("--test")
    assert done.returncode == 0 and done.stdout == "done=pager failed=''\n"
    assert "later is not run" in done.stderr and "pager.dpkg-old is not run" in done.stderr
    (message,) = notifier.received()
    assert message.startswith("test|notice|node1|\ndemo: node1: this is only a test\n")
    assert not [name for name in ("pager~", "pager.dpkg-old", ".pager", "later") if notifier.received(name)]


def test_sending_a_test_notification_fails_if_a_hook_fails_or_none_exists(notifier: Notifier) -> None:
    notifier.program("pager", "exit 3")
    done = notifier.run("--test")
    assert done.returncode == 69 and "pager: exit status 3" in done.stderr
    (notifier.folder / "pager").unlink()
    done = notifier.run("--test")
    assert done.returncode == 69 and "no notification is sent" in done.stderr


def test_dry_run_of_notify_prints_the_hook_calls_and_changes_nothing(notifier: Notifier) -> None:
    notifier.stop("web1")
    notifier.run()
    notifier.pass_time()
    before = notifier.node.snapshot()
    done = notifier.run("-n")
    assert f"| {notifier.folder}/pager wrong 'demo: critical: web1: not running" in done.stdout
    assert notifier.node.snapshot() == before and notifier.received() == []


def test_notification_is_repeated_if_kc_notify_was_killed_while_sending(notifier: Notifier) -> None:
    here = notifier.node.base / "here"
    notifier.program("pager", f"echo $$ > {here}.new; mv {here}.new {here}; exec sleep 60")
    notifier.stop("web1")
    notifier.run()
    notifier.pass_time()
    with notifier.node.started("kc-notify"):
        until(here.exists)
    os.kill(int(here.read_text()), signal.SIGKILL)
    notifier.received()
    notifier.program("pager")
    assert notifier.run().returncode == 0
    assert len(notifier.received()) == 1


def test_notification_is_logged_with_its_journal_priority(notifier: Notifier) -> None:
    """systemd sets JOURNAL_STREAM if the journal reads a service's stderr."""
    notifier.stop("web1")
    notifier.run()
    notifier.pass_time()
    with open(notifier.node.base / "journal", "w+") as stream:
        stat = os.fstat(stream.fileno())
        environment = {**notifier.node.environment(), "JOURNAL_STREAM": f"{stat.st_dev}:{stat.st_ino}"}
        with notifier.node.beating():
            subprocess.run(notifier.node.argv("kc-notify"), env=environment, stderr=stream, check=True)
        stream.seek(0)
        assert stream.read().startswith("<3>kc-notify: web1: not running")
        stream.seek(0)
        assert "\n<3>kc-notify:   Running on node2: web2\n" in stream.read(), "kc-log leaves out an indented line"


def test_control_characters_from_the_peer_do_not_prevent_a_notification(notifier: Notifier) -> None:
    """A compromised kc-heartbeat may have written anything there."""
    (notifier.node.run / "peer/local/wrong").mkdir(parents=True)
    (notifier.node.run / "peer/local/wrong/state").write_bytes(b"full\0 of\x1b[2J\xff")
    (notifier.node.run / f"peer/local/wrong/{'x' * 250}").write_bytes(b"no node sends such a name")
    messages = notifier.after_a_while()
    assert len(messages) == 1 and "node2: full? of?[2J" in messages[0]
    assert notifier.after_a_while() == []


def test_mail_hook_sends_to_root_if_sendmail_exists(notifier: Notifier) -> None:
    (notifier.folder / "mail").symlink_to(MAIL)
    done = notifier.run("--test")
    assert done.stdout == "done=pager failed=mail\n" and "no mail: there is no sendmail" in done.stderr
    notifier.received()
    notifier.stop("web1")
    assert len(notifier.after_a_while()) == 1 and not (notifier.node.run / "local/wrong/notify").exists(), "no alarm"
    sendmail = notifier.node.base / "bin/sendmail"
    sendmail.write_text(f'#!/bin/sh\necho "$*" > {notifier.node.base}/mail; cat >> {notifier.node.base}/mail\n')
    sendmail.chmod(0o755)
    notifier.run("--test")
    head, _, body = (notifier.node.base / "mail").read_text().partition("\n\n")
    assert head.splitlines()[1:3] == ["To: root", "Subject: demo: node1: this is only a test"]
    assert body.startswith("node1: this is only a test\n")
    sendmail.write_text("#!/bin/sh\nexit 75\n")
    assert "mail: exit status 75" in notifier.run("--test").stderr


def test_picture_hook_mails_the_screen_of_a_guest_that_does_not_boot(tmp_path: Path) -> None:
    """It is a separate hook: a change to `mail` would make dpkg ask each user who has edited that file."""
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


def test_firewall_that_cuts_guests_off_from_the_lan_is_notified_and_published_for_the_peer(notifier: Notifier) -> None:
    """kc-status runs no program itself. Unreadable rules end the alarm."""
    result, bridged = notifier.node.run / "local/wrong/bridged", notifier.node.base / "root/proc/sys/net/bridge"
    bridged.mkdir(parents=True)
    (bridged / "bridge-nf-call-iptables").write_text("1\n")
    notifier.node.answer("nft", "--stateless", f"cat {MAIL.parents[3]}/tests/samples/firewall/docker.nft")
    (message,) = notifier.after_a_while()
    assert "node1's firewall cuts the guests on br0 off from the LAN" in message
    assert result.read_text().endswith(" [bridged]\n")
    notifier.node.answer("nft", "--stateless", "exit 1")
    notifier.run()
    assert not result.exists()


def test_deleted_backup_setting_is_notified_again_each_week(notifier: Notifier) -> None:
    (notifier.node.lib / "past/backup").mkdir(parents=True)
    (notifier.node.lib / "past/backup/web1").write_text(f"{time.time() - 86400:.0f} /srv/backup/last\n")
    for days, messages in ((0, 1), (6.9, 0), (7.1, 1), (0, 0), (7.1, 1)):
        records = [root / "told/backup.web1" for root in (notifier.node.run, notifier.node.lib)] if days else []
        for file in records:
            file.write_text(re.sub(r"\bat=\d+", f"at={time.time() - days * 86400:.0f}", file.read_text()))
        assert [text.split("|")[:3] for text in notifier.after_a_while()] == [["wrong", "warning", "web1"]] * messages


def test_subject_names_the_missing_disk(notifier: Notifier) -> None:
    missing = str(finding("disk:no_volume", "vg0/web1"))
    notifier.node.facts({f"peer/local/unready/{vm}": missing for vm in ("web1", "web2")})
    (message,) = notifier.after_a_while()
    assert "could not start on node2: its disk is missing" in message.splitlines()[1]


def test_snapshot_that_a_reboot_has_ended_is_one_warning_and_no_problem(notifier: Notifier) -> None:
    node = notifier.node
    put(node.lib / "snapshot/web1", f"{time.time() - 600:.0f} kept {node.lib}")
    (message,) = notifier.after_a_while() + notifier.after_a_while()
    assert message.startswith("wrong|warning|web1|kc-snapshot --delete web1\n") and "is void" in message
    assert node.call("kc-status", "--quiet").returncode == 0

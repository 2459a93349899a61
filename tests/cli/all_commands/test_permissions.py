"""What root, kc-heartbeat's user and other users may do below /run/kisscluster."""

import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.monitoring.status.kc_check import STATUS_NAMES
from tests.cli.drbd_states import BOTH_SECONDARY, FROZEN
from tests.cli.node import BIN, HEALTHY, FakeNode
from tests.cli.situations import make_healthy

pytestmark = [pytest.mark.long, pytest.mark.needs("root", "systemd-tmpfiles")]
ROOT = BIN.parent
TMPFILES = ROOT / "debian/kisscluster.tmpfiles"
HEARTBEAT, ANYBODY = "nobody", "daemon"  # users that every Debian has; the first stands for _kisscluster


class SharedNode(FakeNode):
    """A node to which other users have access. Its folders begin as the released package left them."""

    @property
    def beats(self) -> Path:
        """Where kc-heartbeat writes."""
        own = self.run / "heartbeat"
        return own if own.is_dir() else self.run

    def beat(self, ago: float = -0.9) -> None:
        fresh = self.beats / f".alive.{threading.get_ident()}"  # beating() and call() both beat
        fresh.write_text(f"{time.clock_gettime(time.CLOCK_BOOTTIME) - ago:.3f}\n")
        shutil.chown(fresh, HEARTBEAT)
        fresh.rename(fresh.with_name("alive"))

    def links(self, line: str) -> None:
        (self.beats / "links").write_text(line + "\n")

    def tmpfiles(self) -> None:
        """Create the folders, as postinst and every boot do."""
        places = {"/run/kisscluster": self.run, "/var/lib/kisscluster": self.lib}
        text = re.sub("|".join(places), lambda found: str(places[found[0]]), TMPFILES.read_text())
        file = self.base / "tmpfiles.conf"
        file.write_text(text.replace("_kisscluster _kisscluster", f"{HEARTBEAT} nogroup"))
        subprocess.run(["systemd-tmpfiles", "--create", file], check=True)

    def as_user(self, user: str, *argv: str) -> subprocess.CompletedProcess[str]:
        drop = ["setpriv", f"--reuid={user}", "--regid=nogroup", "--clear-groups", "--"]
        environment = {**self.environment(), "PATH": "/usr/bin:/bin", "PYTHONPATH": str(ROOT / "lib")}
        return subprocess.run([*drop, *argv], env=environment, cwd="/", text=True, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=300)

    def as_anybody(self, command: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """A command with this node's stand-ins for ssh, ping and the like: nothing leaves this machine."""
        path = f"PATH={self.environment()['PATH']}"
        with self.beating():
            return self.as_user(ANYBODY, "/usr/bin/env", path, *self.argv(command, *arguments))

    def heartbeat(self, *lines: str) -> None:
        """Run Python lines as the heartbeat's user. `run` is its State."""
        script = ["from kisscluster.base.state import State", f"run = State({str(self.run)!r})", *lines]
        done = self.as_user(HEARTBEAT, "/usr/bin/python3", "-c", "\n".join(script))
        assert done.returncode == 0, done.stderr


@pytest.fixture
def node() -> Iterator[SharedNode]:
    """It lies directly below /tmp, because pytest's own folders are closed to other users."""
    base = Path(tempfile.mkdtemp(prefix="kc-trust-"))
    base.chmod(0o755)
    node = SharedNode(base)
    node.tmpfiles()
    node.links(HEALTHY)
    node.beat()
    own = [node.run / name for name in ("heartbeat", "drbd", "even", "yields", "peer")]
    subprocess.run(["chown", "-R", HEARTBEAT, *own], check=True)
    yield node
    shutil.rmtree(base)


def test_only_root_can_take_the_clusters_lock_files(node: SharedNode) -> None:
    for command in (["kc-quorum"], ["kc-failover"], ["kc-promote", "web1"], ["kc-maintenance", "on"]):
        node.call(*command)
    locks = sorted((node.run / "lock").iterdir())
    assert {"_failover", "_quorum", "web1"} <= {path.name for path in locks}
    for path in [node.run / "lock", *locks, node.run / "lock/fence-web1"]:
        assert node.as_user(ANYBODY, "flock", "-n", str(path), "true").returncode not in (0, 1), path
        assert node.as_user(HEARTBEAT, "flock", "-n", str(path), "true").returncode not in (0, 1), path


@pytest.mark.parametrize("command", [["kc-status"], ["kc-status", "--json"], ["kc-check"], ["kc-quorum", "-n"],
                                     ["kc-standby", "status"], ["kc-maintenance", "status"]])
def test_ordinary_user_gets_the_same_output_as_root_from_read_only_commands(
        node: SharedNode, command: list[str]) -> None:
    node.drbd("web1", FROZEN)
    with hold_lock(node.run / "lock/fence-web1"), node.beating():
        known = node.call(*command)
        seen = node.as_user(ANYBODY, *node.argv(*command))
    assert (seen.returncode, seen.stdout, seen.stderr) == (known.returncode, known.stdout, known.stderr)
    assert known.returncode != 77


def test_dry_run_of_failover_needs_root_if_the_plan_depends_on_a_lock(node: SharedNode) -> None:
    """A frozen disk is adjusted only if no fence handler runs, and only root can see that handler's lock."""
    known, seen = node.call("kc-failover", "-n"), node.as_anybody("kc-failover", "-n")
    assert (seen.returncode, seen.stdout, seen.stderr) == (known.returncode, known.stdout, known.stderr)
    node.drbd("web1", FROZEN)
    seen = node.as_anybody("kc-failover", "-n")
    assert (seen.returncode, seen.stdout) == (77, "") and "only root can see what would be done" in seen.stderr


def check_as_both(node: SharedNode) -> tuple[int, int, str]:
    """The exit status of kc-check for root and for an ordinary user, and the line that the user gets."""
    root, user = node.call("kc-check"), node.as_anybody("kc-check")
    assert user.stdout.startswith(STATUS_NAMES[user.returncode]) and not user.stderr, user
    return root.returncode, user.returncode, user.stdout


def test_kc_check_run_by_an_ordinary_user_reports_unknown_if_the_result_needs_root(node: SharedNode) -> None:
    """The example is a guest with half-written disks."""
    make_healthy(node)
    assert check_as_both(node)[:2] == (0, 0)
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/unfinished/web1": "yes 3 node1 kc-restore --yes web1"})
    root, user, line = check_as_both(node)
    assert (root, user) == (2, 3) and "web1: not running: only root can see whether kc-restore --yes web1 is" in line
    with hold_lock(node.run / "lock/web1:rewrite"):
        assert check_as_both(node)[:2] == (0, 3)
    node.facts({"local/failed/web2": "", "peer/local/running/web2": None})
    node.drbd("web2", BOTH_SECONDARY)
    assert check_as_both(node)[:2] == (2, 2), "a known critical problem is reported"


@pytest.mark.parametrize("name", ["vm/web1.conf", "kisscluster.conf"])
def test_kc_check_reports_unknown_to_a_user_who_cannot_read_a_configuration_file(node: SharedNode, name: str) -> None:
    make_healthy(node)
    (node.etc / "secret").write_text("a" * 40)
    (node.etc / "secret").chmod(0o600)
    node.settle()
    (node.etc / name).chmod(0o600)
    node.facts({"kept": None})
    node.settle()
    assert check_as_both(node)[:2] == (0, 3)
    assert (node.lib / "good" / name).stat().st_mode & 0o777 == 0o600, "it may hold a password"


def test_kc_status_shows_a_guests_snapshot_to_an_ordinary_user_as_it_does_to_root(node: SharedNode) -> None:
    make_healthy(node)
    (node.lib / "snapshot").mkdir()
    (node.lib / "snapshot/web1").write_text(f"{int(time.time())} kept /var/tmp\n")
    node.facts({"snapshot/web1": "1048576"})
    with hold_lock(node.run / "lock/web1:snapshot"):
        known, seen = node.call("kc-status"), node.as_anybody("kc-status")
    assert known.stdout == seen.stdout and "1 MiB, until" in seen.stdout
    node.facts({"snapshot/web1": None})
    known, seen = node.call("kc-status"), node.as_anybody("kc-status")
    assert known.stdout == seen.stdout and "is void" in seen.stdout


def test_commands_warn_an_ordinary_user_that_their_output_is_incomplete_without_root(node: SharedNode) -> None:
    """An empty answer would look like a true one."""
    make_healthy(node)
    with node.qemu():
        (node.run / "vm/web1").chmod(0o750)
        seen = node.as_anybody("kc-list", "--here")
        assert seen.returncode == 0 and "only root may ask the guests" in seen.stderr
        assert "only root" not in node.call("kc-list", "--here").stderr
    journal, libvirt = node.base / "root/var/log/journal/1234/system.journal", node.base / "root/etc/libvirt/qemu"
    for folder in (journal.parent, libvirt):
        folder.mkdir(parents=True)
    journal.touch(0o640)
    libvirt.chmod(0o700)
    sample = Path(__file__).parents[2] / "samples/journal"
    node.answer("journalctl", "-q", f"echo '{sample.read_text().splitlines()[0]}'")
    seen, known = (call("kc-log", "--since", "2026-12-21") for call in (node.as_anybody, node.call))
    assert "most of its journal is missing here" in seen.stderr and "boots" not in seen.stdout
    assert "missing" not in known.stderr and "the node boots" in known.stdout
    assert "not known: libvirt" in node.as_anybody("kc-doctor").stdout
    assert "libvirt" not in node.call("kc-doctor").stdout


def hold_lock(path: Path) -> subprocess.Popen[bytes]:
    """Hold a lock, as a running fence handler does."""
    line = ["flock", str(path), "sh", "-c", "echo; exec cat"]
    held = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert held.stdout and held.stdout.readline()
    return held


def test_root_and_the_heartbeat_user_share_no_writable_folder(node: SharedNode) -> None:
    node.call("kc-maintenance", "on")
    node.call("kc-failover")
    node.heartbeat("run.write('links', 'storage=up')", "run.write('even/web1', '')", "run.flag('wake/failover')")
    for folder in [node.run, *(path for path in node.run.rglob("*") if path.is_dir())]:
        owner = folder.stat().st_uid
        files = [path for path in folder.iterdir() if path.is_file() and not path.is_symlink()]
        assert {path.stat().st_uid for path in files} <= {owner}, folder
        assert folder.parent.stat().st_uid in (0, owner) and not folder.stat().st_mode & 0o022, folder


def test_invalid_guest_names_in_state_files_from_the_peer_are_ignored(node: SharedNode) -> None:
    """Root stores flags under these names, and prints them in commands that the administrator will type."""
    node.heartbeat("run.write('peer/local/stopped/web2', 'yes 1')", "run.write('peer/local/stopped/\\x1b[2J', 'yes 1')")
    node.heartbeat("run.write('peer/local/unready/web1', 'no')", "run.write('peer/local/unready/x;reboot;', 'no')")
    assert node.tick().returncode == 0
    assert [path.name for path in (node.lib / "words/stopped").iterdir()] == ["web2"]
    shown = node.call("kc-status").stdout
    assert "web1: could not start on node2" in shown and "reboot" not in shown


def test_root_follows_no_symlink_and_waits_for_no_pipe_planted_by_the_heartbeat(node: SharedNode) -> None:
    victim = node.base / "victim"
    victim.write_text("home of a secret\n")
    own = node.run / "heartbeat"
    for name in ("failover", "quorum"):
        node.heartbeat("import os", f"os.symlink({str(victim)!r}, {str(own / name)!r})")
    assert node.tick().returncode == node.call("kc-failover").returncode == 0
    assert victim.read_text() == "home of a secret\n" and not list(own.glob("[fq]*"))
    links = str(own / "links")
    node.heartbeat("import os", f"os.unlink({links!r})", f"os.symlink({str(victim)!r}, {links!r})")
    shown = node.call("kc-status")
    assert shown.returncode and "secret" not in shown.stdout + shown.stderr
    node.heartbeat("import os", f"os.unlink({links!r})", f"os.mkfifo({links!r})")
    assert node.call("kc-status").returncode


def test_root_follows_no_symlink_that_the_heartbeat_puts_in_place_of_a_folder(node: SharedNode) -> None:
    """Otherwise root would publish files that only root may read."""
    secrets = node.base / "secrets"
    secrets.mkdir(mode=0o700)
    (secrets / "key").write_text("home of a secret\n")
    wrong = node.run / "peer/local/wrong"
    node.heartbeat("run.write('peer/local/wrong/key', 'a report of the peer')")
    assert "a report of node1" in node.call("kc-status").stdout
    node.heartbeat("import os", f"os.rename({str(wrong)!r}, {str(wrong)!r} + '.old')",
                   f"os.symlink({str(secrets)!r}, {str(wrong)!r})")
    shown = node.call("kc-status")
    assert shown.returncode and "secret" not in shown.stdout + shown.stderr


@pytest.mark.parametrize("name", ["failover", "quorum"])
def test_failover_path_unit_watches_the_trigger_files_and_kc_failover_removes_them(
        node: SharedNode, name: str) -> None:
    """The path unit watches two places: the heartbeat's own, and the one that .res files name."""
    unit = (ROOT / "systemd/kc-failover.path").read_text().replace("/run/kisscluster", str(node.run))
    watched = {Path(line.removeprefix("PathExists=")) for line in unit.splitlines() if line.startswith("PathExists=")}
    for _ in range(2):
        node.call("kc-failover")  # new state makes it wake itself once
    subprocess.run(["touch", node.run / "wake" / name], check=True)
    assert {path for path in watched if path.exists()} == {node.run / "wake" / name}
    node.call("kc-failover")
    assert not any(path.exists() for path in watched)
    node.heartbeat(f"run.flag('wake/{name}')", f"run.flag('wake/{name}')")
    assert {path for path in watched if path.exists()} == {node.run / "heartbeat" / name}
    node.call("kc-failover")
    assert not any(path.exists() for path in watched)


def test_vm_stop_does_not_hang_on_a_pipe_in_place_of_qemus_pid_file(node: SharedNode) -> None:
    """A guest that has broken into its QEMU can create one."""
    (node.run / "vm/web1").mkdir()
    os.mkfifo(node.run / "vm/web1/pid")
    assert node.call("kc-vm-stop", "--direct", "web1").returncode == 0


def test_doctor_without_root_does_not_call_a_private_password_file_missing(node: SharedNode) -> None:
    node.configure(fence="true /etc/kisscluster/passwords/board /etc/kisscluster/gone")
    (node.base / "root/etc/kisscluster/passwords").mkdir(0o700, parents=True)
    (node.base / "root/etc/kisscluster/passwords/board").touch()
    output = node.as_anybody("kc-doctor").stdout
    assert "needs /etc/kisscluster/gone" in output and "board" not in output

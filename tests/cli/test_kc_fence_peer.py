"""kc-fence-peer, and the wrapper drbd/drbdadm through which the kernel calls DRBD's handlers."""

import subprocess
from pathlib import Path

import pytest

from kisscluster.monitoring.doctor.judge_setup import ENDS
from tests.cli.drbd_states import DISCONNECTED, FROZEN, PRIMARY
from tests.cli.node import DEAD, DRBDADM_WRAPPER, HEALTHY, ISOLATED, FakeNode, put, until
from tests.lab import drbd_common, setup

REBOOT = r"notify-pri-on-incon-degr.sh\;\ echo\ b\ \>\ /proc/sysrq-trigger\ \;\ reboot\ -f"
DRBDADM = """\
#!/bin/sh
test "$1" = -c && { shift 2; cat >/dev/null; from=own; }
case $1 in
    sh-dev) test -n "$from$PLAIN" ;;
    -d) echo "/bin/sh -c $HANDLER" ;;
    *) echo "$*" >> "$KC_ROOT/ran"; exit 5 ;;
esac
"""


@pytest.mark.parametrize(("links", "line", "marks", "code"), [
    (DEAD, DISCONNECTED, {"even/web1": ""}, 5), (HEALTHY, DISCONNECTED, {"peer/yields/web1": ""}, 4),
    (HEALTHY, DISCONNECTED, {}, 1), (DEAD, "WFConnection Secondary/Unknown Consistent/DUnknown r", {}, 1),
    (ISOLATED, DISCONNECTED, {"even/web1": ""}, 1),
    (DEAD, FROZEN, {"even/web1": ""}, 5), (HEALTHY, FROZEN, {"peer/yields/web1": ""}, 4),
])
def test_fence_handler_permits_writes_only_if_the_peer_is_dead_or_has_released_the_disk(
        node: FakeNode, links: str, line: str, marks: dict[str, str | None], code: int) -> None:
    node.links(links)
    node.drbd("web1", line)
    node.facts(marks)
    done = node.call("kc-fence-peer", DRBD_RESOURCE="web1", DRBD_MINOR="10", DRBD_PEER="node2")
    assert done.returncode == code, done
    assert node.ahead("web1").exists() is (code != 1)
    assert not (node.base / "sysrq").exists()


def test_fence_handler_asks_the_peer_to_release_the_disk_and_waits_for_that(node: FakeNode) -> None:
    node.drbd("web1", FROZEN)
    with node.started("kc-fence-peer", "web1") as process:
        until((node.run / "claim/web1").exists)
        assert process.poll() is None
        node.facts({"peer/yields/web1": ""})
        assert process.wait(60) == 4
        assert not (node.run / "claim/web1").exists()
        assert node.ahead("web1").exists()


def test_fence_handler_ends_when_the_disk_is_no_longer_frozen(node: FakeNode) -> None:
    node.drbd("web1", FROZEN)
    with node.started("kc-fence-peer", "web1") as process:
        until((node.run / "claim/web1").exists)  # it has claimed the disk, and waits
        node.drbd("web1", PRIMARY)
        assert process.wait(60) == 1
        assert not node.ahead("web1").exists()


def test_fence_handler_reboots_a_node_with_a_frozen_disk_whose_peer_has_taken_over(node: FakeNode) -> None:
    node.drbd("web1", FROZEN)
    node.facts({"peer/ahead/web1": ""})
    (node.base / "sysrq").touch()
    with node.started("kc-fence-peer", "web1") as process:
        until(lambda: (node.base / "sysrq").read_text() == "b")
        assert process.poll() is None


@pytest.mark.parametrize(("links", "code"), [(DEAD, 5), (HEALTHY, 1)])
def test_fence_handler_works_with_stdin_stdout_and_stderr_closed(node: FakeNode, links: str, code: int) -> None:
    """The kernel starts it like that."""
    node.links(links)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    script = " ".join(["exec", *node.argv("kc-fence-peer", "web1"), "<&-", ">&-", "2>&-"])
    with node.beating():
        assert subprocess.run(["/bin/sh", "-c", script], env=node.environment()).returncode == code
    assert (node.lib / "ahead/web1").exists() is (code == 5)


def test_fence_handler_never_permits_writes_after_a_configuration_or_usage_error(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.facts({"even/web1": ""})
    (node.etc / "kisscluster.conf").write_text("nonsense")
    assert node.call("kc-fence-peer", "web1").returncode not in (3, 4, 5, 6, 7)
    assert node.call("kc-fence-peer", DRBD_RESOURCE="../x").returncode not in (3, 4, 5, 6, 7)
    assert node.call("kc-fence-peer").returncode not in (3, 4, 5, 6, 7)


@pytest.mark.parametrize("plain", ["yes", ""])
@pytest.mark.parametrize(("handler", "line", "status"), [
    ("pri-on-incon-degr", REBOOT, 0), ("pri-lost-after-sb", REBOOT, 0), ("local-io-error", r"x.sh\;\ halt\ -f", 0),
    ("before-resync-target", REBOOT, 1), ("local-io-error", r"mail.sh\;\ init\ 6", 0),
    *(("pri-lost", text, 0) for text in ("/sbin/reboot", "poweroff", r"shutdown\ now", r"kexec\ -e", r"telinit\ 0")),
    ("before-resync-target", r"/usr/local/bin/mail-before-reboot", 5), ("split-brain", r"mail.sh\ shutdown.txt", 5),
    ("pri-on-incon-degr", r"notify-pri-on-incon-degr.sh\ root", 5),
    ("local-io-error", r"touch\ /run/kisscluster/wake/failover", 5), ("fence-peer", "/usr/bin/kc-fence-peer", 5),
])
def test_drbd_handler_that_would_reboot_or_halt_the_node_is_not_run(
        plain: str, handler: str, line: str, status: int, tmp_path: Path) -> None:
    """This also holds if drbdadm can read only the resource's own file. kc-doctor reports the same handlers."""
    assert bool(ENDS.search(line.replace("\\", ""))) == (status != 5)
    (tmp_path / "sbin").mkdir()
    (tmp_path / "sbin/drbdadm").write_text(DRBDADM)
    (tmp_path / "sbin/drbdadm").chmod(0o755)
    put(tmp_path / "etc/drbd.d/web1.res", "resource web1 {}")
    environment = {"KC_ROOT": str(tmp_path), "PATH": "/usr/bin:/bin", "HANDLER": line, "PLAIN": plain}
    done = subprocess.run([DRBDADM_WRAPPER, handler, "web1/0"], env=environment, check=False)
    assert (done.returncode, (tmp_path / "ran").exists()) == (status, status == 5)


def test_wrapper_keeps_only_the_secret_of_a_broken_common_file(tmp_path: Path) -> None:
    """The stub of drbdadm prints the configuration that it accepts."""
    put(tmp_path / "sbin/drbdadm", '#!/bin/sh\ntest "$1" = -c && grep -zv oops')
    (tmp_path / "sbin/drbdadm").chmod(0o755)
    put(tmp_path / "etc/drbd.d/web1.res", setup.drbd_resource("web1", "/dev/vg0/web1"))
    put(tmp_path / "etc/drbd.d/global_common.conf", drbd_common.with_secret("sesame") + "oops")
    environment = {"KC_ROOT": str(tmp_path), "PATH": "/usr/bin:/bin"}
    words = subprocess.check_output([DRBDADM_WRAPPER, "connect", "web1"], env=environment, text=True).split()
    assert 'common { net { cram-hmac-alg sha256; shared-secret "sesame"; } }' in " ".join(words)


def test_fence_handler_exits_with_1_and_keeps_a_new_disk_marked_as_newer_while_a_single_node_sets_it_up(
        alone: FakeNode) -> None:
    """The kernel calls it during `primary --force`, once the first volume is primary."""
    alone.drbd("web3", "WFConnection Primary/Unknown Inconsistent/DUnknown r")
    alone.ahead("web3").touch()
    assert alone.call("kc-fence-peer", "web3").returncode == 1 and alone.ahead("web3").exists()

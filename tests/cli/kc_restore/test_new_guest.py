"""kc-restore creates a guest that the pair does not have."""

import shutil
from pathlib import Path

import pytest

from kisscluster.configure.decide.progress import progress, zeroing_announcement
from tests.cli.kc_restore.sample_backup import SIZES, is_restored
from tests.cli.node import DEAD, FakeNode, put


def test_restore_refuses_to_create_a_guest_that_is_configured_only_on_the_peer(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
    """A new guest's disks would be overwritten without a question."""
    file = node.etc / "vm/web1.conf"
    file.rename(peer / "vm/web1.conf")
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 69 and f"its configuration is missing here: scp -p node2:{file} {file}\n" in done.stderr
    assert disks[0].read_bytes()[:4] == b"old " and not (node.base / "configured").exists()
    (node.base / "bin/ssh").write_text("#!/bin/sh\necho refused >&2\nexit 255\n")
    assert "web1: node2: refused\n" in node.call("kc-restore", "--yes", str(backup)).stderr


def test_restore_recreates_a_deleted_guest_from_its_saved_definition(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
    """Its home was a node that this pair does not have."""
    for left in (node.etc / "vm/web1.conf", node.etc / "vm/web2.conf"):
        left.unlink()
    shutil.rmtree(node.base / "by-res/web1")
    (backup / "web1.yml").write_text((backup / "web1.yml").read_text().replace("node: node1", "node: old1"))
    (backup / "_defaults.yml").write_text("pool: vg1\nstop_timeout: 300\nimport: /root/template.qcow2\n")
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=node1\n"), done.stderr
    made = (node.base / "configured").read_text()
    assert "node: node1\n" in made and "disks: [3M, 2M]\n" in made and "import" not in made and "nvram" not in made
    defaults = (node.etc / "definitions/defaults.yml").read_text().splitlines()
    assert [line for line in defaults if not line.startswith("#")] == ["stop_timeout: 300"]
    assert "#   pool: vg1" in defaults and "not accepted from the backup: pool; see the comment" in done.stderr
    assert is_restored({number: node.base / f"drbd3{number}" for number in SIZES})


@pytest.mark.parametrize(("nights", "warns"), [(14, False), (20, True)])
def test_restore_of_a_deleted_guest_warns_if_this_pair_does_not_keep_all_its_backups(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path, nights: int, warns: bool) -> None:
    conf, store = node.etc / "kisscluster.conf", node.base / "history"
    conf.write_text(f"backup = {store}\n{conf.read_text()}")
    for day in range(1, nights + 1):
        put(store / f"web1_2020-01-{day:02}_020000/web1.yml", "")
    (node.etc / "vm/web1.conf").unlink()
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert done.returncode == 0 and ("does not keep" in done.stderr) == warns, done.stderr
    assert not warns or "6 of the 20 backups" in done.stderr


def test_guest_that_a_restore_failed_to_create_does_not_start_with_empty_disks(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
    """The user corrects its definition, and runs kc-configure."""
    conf, program = node.etc / "vm/web1.conf", node.base / "bin/kc-configure"
    made = conf.read_text()
    conf.unlink()
    program.write_text("#!/bin/sh\necho no bridge vmbr0 >&2\nexit 1\n")
    done = node.call("kc-restore", str(backup))
    assert done.returncode == 69 and done.stderr.endswith(f"correct that, and run again: kc-restore {backup}\n")
    conf.write_text(made)
    assert "start:web1" not in node.call("kc-failover").stdout
    assert f"kc-restore {backup}" in node.call("kc-status").stdout
    with node.qemu():
        assert node.call("kc-restore", str(backup)).returncode == 0 and is_restored(disks)


@pytest.mark.parametrize("options", [[], ["-q"]])
def test_restore_shows_the_progress_of_the_zeroing_while_it_lasts(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path, options: list[str]) -> None:
    """kc-configure ends only when its lines have reached kc-restore's standard error."""
    lines = [zeroing_announcement("mail", 1 << 40), progress("mail: disk", 1 << 30, 1 << 40, 1e8, "zeroed")]
    put(node.base / "lines", "\n".join(lines))
    wait = "" if options else 'timeout 30 sh -c "until grep -q zeroed /proc/$PPID/fd/2; do sleep 0.1; done" || exit'
    script = f'#!/bin/sh\ntest "$1" = --quiet || cat {node.base}/lines >&2\n{wait}\necho no room >&2\nexit 1\n'
    (node.base / "bin/kc-configure").write_text(script)
    done = node.call("kc-restore", *options, str(backup), "--as", "mail")
    assert [done.stderr.count(line) for line in lines] == [0 if options else 1] * 2, done.stderr
    assert done.returncode == 69 and "mail.yml:\nkc-restore: no room\n" in done.stderr


def test_restore_as_a_new_guest_is_refused_while_the_peer_is_dead(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    """Otherwise the next kc-configure would create the guest with empty disks."""
    node.links(DEAD)
    before = node.snapshot()
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert done.returncode == 69 and "mail: a new guest is created on both nodes: switch node2 on" in done.stderr
    assert node.snapshot() == before


@pytest.mark.parametrize(("more", "status"), [("", 107), ("remove_disks: true\n", 0)])
def test_restore_asks_before_it_overwrites_the_kept_disks_of_a_retired_guest(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path, more: str, status: int) -> None:
    """They may hold all that the guest wrote since the backup."""
    own = node.etc / "definitions/vm/mail.yml"
    own.parent.mkdir(parents=True)
    own.write_text(f"state: absent\n{more}")
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert done.returncode == status, done.stderr
    assert ("mail was retired, and its disks were kept: their data will be lost" in done.stderr) == bool(status)
    assert own.read_text().startswith("state: absent") == bool(status)


@pytest.mark.parametrize(("command", "asks"), [
    ("kc-configure # fills 1", True),
    pytest.param("kc-configure", True, marks=pytest.mark.hours),
    pytest.param("kc-restore", False, marks=pytest.mark.hours),
    pytest.param("kc-restore /b --as mail # not begun", False, marks=pytest.mark.hours),
])
def test_only_an_interrupted_restore_counts_as_consent_to_overwrite_kept_disks(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path, command: str, asks: bool) -> None:
    put(node.etc / "definitions/vm/mail.yml", "state: absent\n")
    node.facts({"local/unfinished/mail": f"yes 1 node1 {command}"})
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert (done.returncode, "their data will be lost" in done.stderr) == (107 if asks else 0, asks), done.stderr


@pytest.mark.parametrize("args", [[], ["--as", "mail"]])
def test_dry_run_of_a_restore_creates_no_new_guest(node: FakeNode, backup: Path, peer: Path, args: list[str]) -> None:
    (node.etc / "vm/web1.conf").unlink()
    done = node.call("kc-restore", "-n", str(backup), *args)
    assert done.returncode == 0 and "kc-configure" in done.stdout + done.stderr, done.stderr
    assert "is restored" not in done.stderr and not (node.base / "configured").exists()


def test_copy_restored_under_another_name_gets_a_new_identity_and_stays_stopped(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
    with (backup / "web1.yml").open("a") as stream:
        stream.write('mac: ["52:54:00:12:34:56"]\nidentity: old\n')
    assert node.call("kc-restore", str(backup), "--as", "web2").returncode == 2
    done = node.call("kc-restore", str(backup), "--as", "mail")
    assert (done.returncode, done.stdout) == (0, "vm=mail running=no\n"), done.stderr
    assert "host name and IP address of web1: stop web1 first" in done.stderr
    made = (node.base / "configured").read_text()
    assert "mac" not in made and "identity" not in made
    assert is_restored({number: node.base / f"drbd3{number}" for number in SIZES})
    assert disks[0].read_bytes()[:4] == b"old " and (node.run / "local/stopped/mail").read_text() == "yes 1\n"
    assert "start:mail" not in node.call("kc-failover").stdout
    assert node.call("kc-restore", str(backup), "--as", "mail").returncode == 2

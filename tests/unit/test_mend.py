"""What a node lacks, and the command for it: said by who finds it, and never read out of anybody's words."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.alarm_catalogue import FULL, REMEDIES
from kisscluster.base.config import Vm
from kisscluster.base.finding import LATE, Finding
from kisscluster.base.node_names import Names, quoted
from kisscluster.base.state import TEXT, State
from kisscluster.cluster.heartbeat.protocol import MAX_FACT_LENGTH
from kisscluster.monitoring.rehearsal import kc_rehearse
from kisscluster.monitoring.rehearsal.kc_rehearse import lacking

CONF = "/etc/kisscluster/kisscluster.conf"
GUEST = Vm("swtpm", "node1", 64, 1, ("br0",), (), 50, 120, "scsi", "tcg", "", "utc", "")  # named like a program


@pytest.mark.parametrize(("gone", "vm", "command"), [
    ("/usr/bin/qemu-system-x86_64", GUEST, "apt install qemu-system-x86"),
    ("/usr/bin/swtpm", GUEST._replace(tpm="yes"), "apt install swtpm"),
    ("/usr/share/OVMF/OVMF_CODE_4M.fd", GUEST._replace(firmware="uefi"), "apt install ovmf"),
    ("/dev/kvm", GUEST._replace(accel="kvm"), "modprobe kvm_intel"),
    *((file, GUEST._replace(tpm="yes", extra=extra.format(file)), f"scp -p node2:{file} {file}")
      for file in ("/srv/swtpm/drivers.iso", "/srv/ovmf/x.iso", "/srv/dev/kvm", "/srv/usr/share/OVMF/a", "/srv/br0")
      for extra in ("-cdrom {}", "-drive media=cdrom,file={} -cdrom /srv/there.iso")),
])
def test_missing_file_is_reported_with_the_command_that_provides_it(
        gone: str, vm: Vm, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The remedy does not depend on the name of the file or of the guest."""
    missing = {gone}
    monkeypatch.setattr("os.path.exists", lambda file: file not in missing)
    found = lacking(vm, vm.extra)
    assert gone in found.text and found.command(CONF, "node2").startswith(command)
    missing.clear()
    assert not lacking(vm, vm.extra)


def test_node_is_not_tested_while_all_its_guests_only_lack_volumes(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a disk was replaced, a QEMU that answers slowly on the busy machine would be one more alarm."""
    run, vms, checks = State(str(tmp_path)), [GUEST, GUEST._replace(name="web1")], mock.Mock()
    monkeypatch.setattr(kc_rehearse, "attempted", lambda *_: (Finding("it did not answer"), None))
    for remedy, reported in (("volume", False), ("", True)):
        for vm, why in zip(vms, ("volume", remedy), strict=True):
            run.write(f"local/unready/{vm.name}", str(Finding("x", why)))
        assert bool(kc_rehearse.node_fault(mock.Mock(), mock.Mock(run=run), vms, checks)) is reported


def test_finding_survives_formatting_and_parsing() -> None:
    for found in (Finding("there is no bridge br1", "bridge", "br1"), Finding("x", "idle"),
                  Finding("only a text"), Finding()):
        assert Finding.parse(str(found)) == found
    assert Finding.parse(None) == Finding() and not Finding("", "idle") and str(Finding("", "idle")) == ""


@pytest.mark.parametrize("line", ["'/swtpm/a': No such file", "x [nosuch]", "[idle]", "x [idle", "swtpm"])
def test_text_without_a_known_remedy_has_no_command(line: str) -> None:
    """Such lines come from an older node, or from another program."""
    assert Finding.parse(line) == Finding(line) and Finding(line).command(CONF, "node2") == ""


@pytest.mark.parametrize("what", ["a b", "$(reboot)", "a;b", "-rf", "", "'"])
def test_unsafe_argument_from_the_peer_gives_no_command(what: str) -> None:
    """A compromised kc-heartbeat on the peer could send these."""
    for found in (Finding.parse(f"x [file {what}]"), Finding("x", "file", what)):
        assert found.command(CONF, "node2") == ""


def test_long_text_is_cut_and_keeps_its_remedy() -> None:
    line = str(Finding("drbdadm: " + quoted("x" * 999), "drbd", "old.res"))
    assert Finding.parse(line).remedy == "drbd" and '" [' in line and len(line) <= TEXT <= MAX_FACT_LENGTH


def test_every_remedy_gives_a_complete_command() -> None:
    for remedy in REMEDIES.keys() - {LATE}:
        command = Finding("x", remedy, "/srv/a").command(CONF, "node2", "web1")
        assert command and "{what}" not in command and "{peer}" not in command
    assert Finding("x", "full", "/run").command(CONF, "node2") == FULL[0].format(what="/run")


def test_quoted_text_is_left_unchanged() -> None:
    text = f"the peer reports {quoted('connection reset by the peer')}"
    assert Names("node1", "node2").put(text) == 'node2 reports "connection reset by the peer"'

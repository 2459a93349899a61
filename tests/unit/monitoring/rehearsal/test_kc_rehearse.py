"""What a node lacks to start a guest. tests/cli has the whole command."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.config import Vm
from kisscluster.base.finding import Finding
from kisscluster.base.state import State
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
def test_file_that_a_guest_needs_to_start_is_reported_missing_with_a_command_that_provides_it(
        gone: str, vm: Vm, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The remedy does not depend on the name of the file or of the guest."""
    missing = {gone}
    monkeypatch.setattr("os.path.exists", lambda file: file not in missing)
    found = lacking(vm, vm.extra)
    assert gone in found.text and found.command(CONF, "node2").startswith(command)
    missing.clear()
    assert not lacking(vm, vm.extra)


def test_kc_rehearse_reports_no_qemu_fault_while_all_guests_lack_their_volumes(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a disk was replaced, a QEMU that answers slowly on the busy machine would be one more alarm."""
    run, vms, checks = State(str(tmp_path)), [GUEST, GUEST._replace(name="web1")], mock.Mock()
    monkeypatch.setattr(kc_rehearse, "attempted", lambda *_: (Finding("it did not answer"), None))
    for remedy, reported in (("volume", False), ("", True)):
        for vm, why in zip(vms, ("volume", remedy), strict=True):
            run.write(f"local/unready/{vm.name}", str(Finding("x", why)))
        assert bool(kc_rehearse.node_fault(mock.Mock(), mock.Mock(run=run), vms, checks)) is reported

"""The DRBD version of the running kernel, and of the one that boots next."""

import os
from pathlib import Path

import pytest

from kisscluster.base.run import Runner
from kisscluster.monitoring import drbd_module
from tests.lab import kernel_modules
from tests.lab.kernel_modules import KERNELS, install

RUNS = os.uname().release
NEW = "98.12.107+deb13-amd64"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A root folder with an imitated modinfo(8)."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "boot").mkdir()
    kernel_modules.add_modinfo(tmp_path / "bin", tmp_path)
    for name, value in {"PATH": f"{tmp_path}/bin:/usr/bin:/bin", "KC_ROOT": str(tmp_path),
                        "KC_PROC_DRBD": str(tmp_path / "proc")}.items():
        monkeypatch.setenv(name, value)
    install(tmp_path, RUNS, "8.4.11")
    load(tmp_path, "8.4.11")
    return tmp_path


def load(machine: Path, version: str) -> None:
    (machine / "proc").write_text(f"version: {version} (api:1/proto:86-101)\nsrcversion: 637677C4EAFCF5D1D5446B0\n")


@pytest.mark.parametrize(("version", "lack"), KERNELS.items())
def test_kernel_that_boots_next_is_reported_with_a_remedy_if_it_lacks_drbd_8_4(
        machine: Path, version: str, lack: str) -> None:
    install(machine, "98.9.1+deb13-amd64", "8.4.11")
    install(machine, NEW, version)
    found = drbd_module.unfit_next(Runner(False, False, 30))
    assert bool(found) == bool(lack) and not drbd_module.unfit()
    if found:
        assert f"has {lack}, and" in found.text
        command = f"apt remove linux-image-{NEW} && apt-mark hold linux-image-amd64"
        assert found.what == NEW and found.command("", "node2") == command


def test_kernel_that_boots_next_is_not_reported_if_its_drbd_version_cannot_be_read(machine: Path) -> None:
    """dpkg is still installing the kernel, or modinfo fails."""
    (machine / f"boot/vmlinuz-{NEW}").touch()
    assert not drbd_module.unfit_next(Runner(False, False, 30))
    install(machine, "98.13.1+deb13-amd64", "9.3.3")
    (machine / "bin/modinfo").write_text("#!/bin/sh\necho 'modinfo: not this time' >&2\nexit 127\n")
    assert not drbd_module.unfit_next(Runner(False, False, 30))


def test_running_kernel_without_drbd_8_4_is_reported_with_a_remedy(machine: Path) -> None:
    load(machine, "9.3.3")
    assert str(drbd_module.unfit()) == f"the kernel {RUNS} has DRBD 9.3.3, and guests need 8.4"
    install(machine, "1.2.3-amd64", "8.4.11")
    assert drbd_module.unfit().command("", "node2").endswith("hold linux-image-amd64 && reboot")
    (machine / "proc").unlink()
    assert drbd_module.unfit().command("", "node2") == "modprobe drbd"
    (machine / f"lib/modules/{RUNS}/modules.dep").write_text("")
    assert drbd_module.unfit().text == f"the kernel {RUNS} has no DRBD, and guests need 8.4"

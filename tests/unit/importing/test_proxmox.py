"""An imported Windows keeps its Hyper-V flags, also with its clock in UTC."""

import pytest

from kisscluster.base.config import parse_vm
from kisscluster.hypervisor.hardware import Volumes, arguments
from kisscluster.importing.proxmox import read_proxmox
from tests.unit.configure.planned import STORAGE, WEB, confs, planned


@pytest.mark.parametrize(("localtime", "clock"), [(0, "utc"), (1, "localtime")])
def test_imported_windows_gets_its_hyper_v_flags_with_either_clock(localtime: int, clock: str) -> None:
    draft = read_proxmox(f"ostype: win11\nlocaltime: {localtime}\nmemory: 4096\n", ["br0"])
    text = confs(planned({"win": {**WEB, **draft.values}}))["win"]
    vm = parse_vm("", "win", text.encode(), list(STORAGE), 1)
    words = arguments(vm, "/run", ["win.0"], Volumes([""]))
    assert vm.clock == clock and ",hv-stimer," in words[words.index("-cpu") + 1]

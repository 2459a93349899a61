"""The kernel's count of carrier losses."""

from pathlib import Path

import pytest

from kisscluster.monitoring.notify import link_counters


def test_carrier_losses_of_a_bridge_include_its_physical_ports_but_not_its_guests_taps(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"br0/brif/eno1": "", "br0/brif/eno2": "", "br0/brif/web1.0": "", "web1.0/tun_flags": "0x1002"}
    counts = {"br0": 1000, "eno1": 1, "eno2": 2, "web1.0": 40, "enp3s0": 7}
    files |= {f"{name}/carrier_down_count": f"{count}\n" for name, count in counts.items()}
    for name, text in files.items():
        file = tmp_path / "sys/class/net" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    monkeypatch.setattr(link_counters, "interfaces", lambda: {"192.0.2.11": "br0", "10.0.0.1": "enp3s0"})
    assert link_counters.losses({"production": "192.0.2.11", "storage": "10.0.0.1"}) == {"production": 3, "storage": 7}
    assert link_counters.losses({"storage": "10.0.0.9"}) == {}, "no interface has that address"

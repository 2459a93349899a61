"""The speed of a link, by its cards and by a stream."""

import socket
from pathlib import Path

import pytest

from kisscluster.base import link_speed

ROUTES = """Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT
lan\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
top\t0000000A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
"""
CARDS = {"lan/speed": "100", "a/speed": "1000", "b/speed": "2500", "down/speed": "-1", "tap/speed": "10",
         "tap/tun_flags": "0x1002"}
HERE, THERE = "127.0.0.1", "127.0.0.2"


@pytest.mark.parametrize(("files", "speed"), [
    ({"top/speed": "10000"}, 10000),
    ({"top/speed": "-1"}, 0),
    ({}, 0),
    ({"top/speed": "3500", "top/lower_a": "", "top/lower_b": "", "top/lower_down": ""}, 1000),
    ({"top/lower_a": "", "top/lower_b": "", "top/bonding/active_slave": "b"}, 2500),
    ({"top/lower_br": "", "br/speed": "10000", "br/lower_b": "", "br/lower_tap": ""}, 2500),
], ids=["card", "no carrier", "no report", "bond", "bond with a spare", "VLAN on a bridge"])
def test_network_card_speed_is_found_through_bonds_bridges_and_vlans(
        files: dict[str, str], speed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    for name, text in {**{f"sys/class/net/{name}": text for name, text in (CARDS | files).items()},
                       "proc/net/route": ROUTES.strip()}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert link_speed.card_speed("10.0.0.2") == speed


def test_server_for_measuring_the_link_speed_serves_only_the_peer_and_frees_its_port() -> None:
    with socket.create_server((HERE, 0)) as taken:
        port = taken.getsockname()[1]
        with link_speed.serving(HERE, port, THERE) as opened:
            assert not opened
    with link_speed.serving(HERE, port, THERE) as opened:
        assert opened
        assert link_speed.measure(HERE, port, "127.0.0.3") == 0
        assert link_speed.measure(HERE, port, THERE) > 1
    assert link_speed.measure(HERE, port, THERE) == 0
    socket.create_server((HERE, port)).close()  # a QEMU may need the port next

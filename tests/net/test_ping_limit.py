"""kc-doctor and the real ping, against a switch that drops some."""

import shutil

import pytest

from tests.cli.doctor_node import DoctorNode

TABLE = "table ip pings {{ chain in {{ type filter hook input priority 0; icmp type echo-request {} drop; }}; }}"


@pytest.mark.hours
@pytest.mark.parametrize(("rule", "is_reported"), [
    ("limit rate over 3/second", True),
    ("limit rate over 2/second", True),
    ("limit rate over 20/second", False),
    ("numgen inc mod 10 0", False)])
def test_doctor_tells_a_rate_limit_from_ordinary_loss(net, tmp_path, rule, is_reported):
    doctor = DoctorNode(tmp_path)
    doctor.answer("ping", "-nq", f'exec {shutil.which("ip")} netns exec node1 {shutil.which("ping")} "$@"')
    net.run("nft", TABLE.format(rule))
    try:
        doctor.expect(int(is_reported), "can cancel every failover" if is_reported else "")
    finally:
        net.run("nft", "delete table ip pings")

"""kc-doctor pings as fast as a failover does. tests/net/test_ping_limit.py has a real limit."""

import pytest

from tests.cli.doctor_node import DoctorNode
from tests.cli.node import DEAD


def answer(doctor: DoctorNode, replies: int) -> None:
    doctor.answer("ping", "-nq", f"echo 24 packets transmitted, {replies} received")


def rounds(doctor: DoctorNode) -> list[str]:
    return [line for line in doctor.called() if line.startswith("ping -nq")]


@pytest.mark.parametrize(("replies", "count"), [(24, 1), (22, 1), (20, 4)])
def test_ordinary_loss_is_no_finding(doctor: DoctorNode, replies: int, count: int) -> None:
    answer(doctor, replies)
    doctor.expect(0)
    assert rounds(doctor) == count * ["ping -nq -c24 -i0.214 -W1 192.0.2.1"]


def test_limit_of_three_replies_a_second_is_reported_until_the_named_deadtime_is_set(doctor: DoctorNode) -> None:
    answer(doctor, 15)
    doctor.expect(1, "192.0.2.1 lost 36 of 96 pings at 4.7 a second", "`deadtime = 7`")
    doctor.edit("kisscluster.conf", "ping =", "deadtime = 7\nping =")
    assert "[ping]" not in doctor.call("kc-doctor").stdout


def test_address_without_any_reply_is_reported_after_one_round(doctor: DoctorNode) -> None:
    answer(doctor, 0)
    doctor.expect(1, "192.0.2.1 does not answer")
    assert len(rounds(doctor)) == 1


def test_doctor_takes_no_replies_away_from_a_failover(doctor: DoctorNode) -> None:
    doctor.links(DEAD)
    assert "not known: ping" in doctor.call("kc-doctor").stdout and not rounds(doctor)

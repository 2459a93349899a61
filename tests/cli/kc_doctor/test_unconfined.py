"""kc-doctor names what a guest's QEMU can reach."""

import os

import pytest

from tests.cli.doctor_node import DoctorNode

MIGRATING = "folder=yes files=yes network=yes memory=yes peer=no"


@pytest.mark.parametrize(("record", "remark"), [
    (None, "the node's networks: an older version has started it"),
    ("folder=yes", "use the node's public sockets and /dev/shm, the node's networks: it has an"),
    ("folder=yes files=yes memory=yes", "use the node's networks: its `vnc` is not `socket`"),
    ("folder=yes files=yes network=no memory=yes peer=yes", "use the node's networks: IPAddressDeny= had no effect"),
    ("folder=no files=yes network=yes memory=yes peer=yes", "use all space of /run/kisscluster: a mount"),
    (MIGRATING, "use the node's networks: its last migration")])
def test_doctor_names_what_stays_open_and_why(doctor: DoctorNode, record: str | None, remark: str) -> None:
    doctor.facts({"confined/web1": record})
    done = doctor.call("kc-doctor")
    (line,) = done.stderr.splitlines()
    assert done.returncode == 0 and "web1: QEMU can use" in line and remark in line


def test_doctor_expects_a_migrating_guest_to_reach_the_peer(doctor: DoctorNode) -> None:
    doctor.facts({"confined/web1": MIGRATING, "local/outgoing/web1": "go"})
    doctor.expect(0)


@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "is_named"), [(988, True), (989, False)])
def test_doctor_names_guests_that_share_a_user(doctor: DoctorNode, user: int, is_named: bool) -> None:
    doctor.facts({"local/running/web2": ""})
    for name, owner in (("web1", 988), ("web2", user)):
        (doctor.run / "vm" / name).mkdir(parents=True, exist_ok=True)
        os.chown(doctor.run / "vm" / name, owner, -1)
    assert ("web1, web2: their QEMUs share a user" in doctor.call("kc-doctor").stderr) == is_named

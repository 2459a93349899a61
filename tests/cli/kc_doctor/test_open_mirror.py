"""kc-doctor names what lets others reach the mirror."""

from tests.cli.doctor_node import DoctorNode
from tests.lab import setup


def test_failing_nft_is_reported_and_keeps_no_disk_down(doctor: DoctorNode) -> None:
    doctor.put("etc/drbd.d/web1.res", setup.drbd_resource("web1", "/dev/vg0/web1"))
    doctor.answer("nft", "-f", "echo Operation not supported >&2; exit 1")
    assert doctor.call("kc-adjust", "web1").returncode == 0 and "drbdadm adjust web1" in doctor.called()
    doctor.expect(1, "node1: the ports of DRBD and of migrations are open to the LAN")
    assert "to the LAN: nft: 1: Operation not supported" in doctor.call("kc-housekeeping").stderr


def test_doctor_reports_a_drbd_secret_that_other_users_can_read(doctor: DoctorNode) -> None:
    file = "etc/drbd.d/global_common.conf"
    doctor.put(file, "# cram-hmac-alg shared-secret after-sb-0pri\n")
    (doctor.base / "root" / file).chmod(0o644)
    doctor.expect(0)
    doctor.put(file, 'common { net { cram-hmac-alg sha256; shared-secret "sesame"; } }\n')
    output = doctor.expect(1, "other users can read DRBD's secret")
    assert f"chmod 600 /{file}" in output and "sesame" not in output
    (doctor.base / "root" / file).chmod(0o600)
    doctor.expect(0)


def test_doctor_reports_a_drbd_secret_that_has_no_effect(doctor: DoctorNode) -> None:
    doctor.put("etc/drbd.d/global_common.conf", '# cram-hmac-alg\ncommon { net { shared-secret "sesame"; } }\n')
    doctor.expect(1, "cram-hmac-alg is missing")


def test_storage_link_on_the_lans_interface_is_a_remark(doctor: DoctorNode) -> None:
    doctor.answer("ip", "route", 'echo "$3 dev br0 src 192.0.2.11"')
    done = doctor.call("kc-doctor")
    assert done.returncode == 0 and "shares the LAN's interface" in done.stderr

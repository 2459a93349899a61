"""kc-doctor's checks of addresses and ssh."""


import pytest

from tests.cli.doctor_node import DoctorNode, interfaces


def test_doctor_reports_a_configured_address_that_no_interface_has(doctor: DoctorNode) -> None:
    doctor.ip(interfaces()[:2])
    doctor.expect(1, "no interface has the address 10.0.0.1")
    doctor.ip(interfaces()[2:])
    doctor.expect(1, "no interface has the address 192.0.2.11")


@pytest.mark.needs("root")
@pytest.mark.parametrize(("output", "message", "command"), [
    ("root@10.0.0.2: Permission denied (publickey).", "type on node2",
     "Match Address %s\\n    PermitRootLogin prohibit-password\\n' 192.0.2.11,10.0.0.1 > /etc/ssh/sshd_config.d/"),
    ("ssh: connect to host 10.0.0.2 port 22: Connection refused", "`Host node2 192.0.2.12 10.0.0.2` and `Port NUMBER`",
     "ssh -v root@10.0.0.2 true"),
    ("Host key verification failed.", "ssh as root to node2 fails", "do ssh root@$address true"),
])
def test_doctor_reports_a_failing_ssh_to_the_peer_with_a_fix_for_each_cause(
        output: str, message: str, command: str, doctor: DoctorNode) -> None:
    """A restore needs ssh, perhaps years later."""
    doctor.ssh(f"echo '{output}' >&2; exit 255")
    lines = doctor.expect(1, "node1: ssh as root to node2 fails", output, message).splitlines()
    assert command in lines[1]
    doctor.ssh("echo Welcome; echo Welcome >&2; exec sh -c \"$line\"")
    doctor.expect(0)

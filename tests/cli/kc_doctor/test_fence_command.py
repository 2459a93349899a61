"""kc-doctor checks the fence command without running it."""

import pytest

from tests.cli.doctor_node import DoctorNode


def test_doctor_reports_a_fence_command_that_one_node_lacks_or_that_is_not_executable(doctor: DoctorNode) -> None:
    fence = doctor.base / "fence_it"
    fence.write_text("#!/bin/sh\n")
    doctor.edit("kisscluster.conf", 'fence = ""', f'fence = "A=b {fence} -n 1"')
    doctor.expect(1, "only one of the nodes has a fence command")
    doctor.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    assert f"editor {doctor.etc}/kisscluster.conf" in doctor.expect(1, f"{fence} is not there, or cannot be run")
    fence.chmod(0o755)
    doctor.expect(0)


@pytest.mark.parametrize("command", ["set -e; off", ". /etc/off", "cd / && off", "while off; do :; done", "exec off",
                                     "if off; then :; fi", "command -v off", "true"])
def test_doctor_accepts_a_fence_command_that_begins_with_a_shell_builtin(command: str, doctor: DoctorNode) -> None:
    doctor.put("etc/off", "")
    doctor.edit("kisscluster.conf", 'fence = ""', f'fence = "{command}"')
    doctor.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    doctor.expect(0)
    doctor.edit("kisscluster.conf", f'fence = "{command}"', 'fence = "of 1"')
    doctor.expect(1, "node1: node2's fence command would fail: of is not there, or cannot be run")


def test_doctor_finds_missing_files_and_syntax_errors_in_the_fence_command_without_running_it(
        doctor: DoctorNode) -> None:
    """This command would create a file if it ran."""
    text = f"A=b; touch {doctor.base}/switched; ipmitool -f /etc/kisscluster/board power off"
    doctor.edit("kisscluster.conf", 'fence = ""', f'fence = "{text}"')
    doctor.edit("kisscluster.conf", "storage = 10.0.0.1\n", "storage = 10.0.0.1\n    fence = true\n")
    (doctor.base / "bin/ipmitool").symlink_to("/bin/true")
    assert "scp -p node2:/etc/kisscluster/board" in doctor.expect(1, "needs /etc/kisscluster/board, which is not there")
    doctor.put("etc/kisscluster/board", "geheim")
    doctor.expect(0)
    doctor.edit("kisscluster.conf", text, f"{text} |")
    doctor.expect(1, "node2's fence command would fail: the shell does not understand it")
    assert not (doctor.base / "switched").exists()

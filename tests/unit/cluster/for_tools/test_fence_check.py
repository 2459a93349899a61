"""The check of a fence command that does not run it."""

import pytest

from kisscluster.cluster.for_tools.fence_check import first_program


@pytest.mark.parametrize(("fence", "program"), [
    ("fence_ipmilan -a 192.0.2.21 -o off", "fence_ipmilan"), ("A=b /usr/local/sbin/off node2", "/usr/local/sbin/off"),
    ("off; sleep 1", "off"), ("exec off", "exec"), ("", ""), ("$HOME/off", ""), ('"my off" 1', ""),
    ("(off)", ""), ("if off; then :; fi", "if"), ("A='b c' B=\"d e\" off", "off"),
])
def test_program_name_is_extracted_from_the_shell_line_of_a_fence_command(fence: str, program: str) -> None:
    assert first_program(fence) == program

"""The output of a remote command is separated from that of login scripts. A local shell plays ssh."""

import shlex

import pytest

from kisscluster.base.run import Completed
from kisscluster.base.ssh import NOT_RUN, ask
from tests.lab.host import require


def test_output_of_login_scripts_is_removed_from_the_result_of_ssh() -> None:
    ssh = ["sh", "-c", 'printf Welcome; echo "no locale" >&2; eval "$0"']
    assert ask(ssh, "cat; echo failed >&2; exit 3", 60, "data\n") == (Completed(3, "data\n", "failed\n"), True)


@pytest.mark.parametrize(("login", "error"), [
    ("echo refused >&2; exit 255", "refused"), ("echo expired >&2; exit 1", "expired"), ("echo Welcome", NOT_RUN)])
def test_login_that_runs_no_command_has_failed_whatever_its_status_is(login: str, error: str) -> None:
    assert ask(["sh", "-c", login], "true", 60) == (Completed(255, "", error), False)


def test_command_that_had_to_be_killed_has_begun() -> None:
    result, has_begun = ask(["sh", "-c"], "head -c 17M /dev/zero; sleep 600", 60)
    assert (result.status, has_begun) == (124, True)


@pytest.mark.long
@pytest.mark.parametrize("shell", ["sh", "bash", "fish", "tcsh"])
@pytest.mark.parametrize("end", ["", "\n\\\n"])
def test_script_reaches_sh_unchanged_through_each_login_shell(shell: str, end: str) -> None:
    require(shell)
    text = rf"""a  'b' "c" \\ \' \n \c !x !! $? $(d) `e` {{f,g}} * ~ %s # ä{end}"""
    assert ask([shell, "-c"], f"printf %s {shlex.quote(text)}; cat", 60, "in").result == (0, f"{text}in", "")

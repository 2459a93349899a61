"""The output of a remote command is separated from that of login scripts. A local shell plays ssh."""

from kisscluster.base.run import Completed
from kisscluster.base.ssh import ask


def test_output_of_login_scripts_is_removed_from_the_result_of_ssh() -> None:
    ssh = ["sh", "-c", 'printf Welcome; echo "no locale" >&2; eval "$0"']
    assert ask([*ssh, "cat; echo failed >&2; exit 3"], 60, "data\n") == Completed(3, "data\n", "failed\n")


def test_connection_error_of_ssh_is_returned_unchanged() -> None:
    assert ask(["sh", "-c", "echo refused >&2; exit 255", "true"], 60) == Completed(255, "", "refused\n")

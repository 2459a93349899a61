"""The error messages of restic."""

import pytest

from kisscluster.backup.store import restic
from kisscluster.base.exits import Failure
from kisscluster.base.run import Completed


@pytest.mark.parametrize("password", ["se/cret", "se@cret", "se cret:/@", "secret" * 99])
def test_password_in_a_restic_repository_url_is_hidden_completely_in_error_messages(password: str) -> None:
    assert restic.summary(f"Fatal: no rest:https://me@site:{password}@nas/x") == "no rest:https://me@site:***@nas/x"


@pytest.mark.parametrize("child", ["subprocess ssh", "rclone"])
def test_login_banner_hides_neither_the_error_of_ssh_nor_that_of_restic(child: str) -> None:
    lines = ["Office NAS", "", "A wrong password is recorded", "For staff only", "Go away", "me@nas: Permission denied"]
    stderr = "".join(f"{child}: {line}\n" for line in lines) + "Fatal: unable to open repository\n"
    with pytest.raises(Failure, match=r"^store: unable to open repository; .*me@nas: Permission denied$"):
        restic.Restic("sftp:nas:pair", "store", "/etc").checked(Completed(1, "", stderr))


@pytest.mark.parametrize(("stderr", "cause"), [
    ("subprocess ssh: Host key verification failed.\nFatal: unable to open repository at sftp:backup@nas:/srv/pair: "
     "unable to start the sftp session, error: error receiving version packet from server: "
     "server unexpectedly closed connection: unexpected EOF\n", "Host key verification failed"),
    (f'Fatal: unable to open config file: Head "https://nas/{"long/" * 60}config": dial tcp: connection refused',
     "connection refused"),
], ids=["sftp", "rest"])
def test_cause_comes_before_the_text_of_restic(stderr: str, cause: str) -> None:
    assert restic.summary(stderr).startswith(f"{cause}: unable to open ")

"""Running other programs: their status, their output and their timeout."""

import os
import signal
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import MAX_OUTPUT, SHELL, Completed, run
from tests.cli.node import status, until


def shell(script: str, timeout: float = 10, given: str = "") -> Completed:
    return run(["sh", "-c", script], timeout, given)


def typed(line: str, timeout: float) -> Completed:
    return run(SHELL, timeout, line, group=True)


def test_running_a_program_returns_its_exit_status_stdout_and_stderr() -> None:
    assert shell("echo yes; echo no >&2; exit 3") == Completed(3, "yes\n", "no\n")
    assert shell("kill -TERM $$").status == 128 + 15
    assert shell("printf '\\377'").stdout == "\ufffd"


def test_child_programs_standard_input_is_the_given_text_or_empty() -> None:
    assert shell("cat", given="a\nb\n").stdout == "a\nb\n"
    assert shell("cat").stdout == ""


def test_program_is_killed_at_its_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    kill = Mock(wraps=os.kill)
    monkeypatch.setattr(os, "kill", kill)
    ended = shell("exec sleep 300", 0.3)
    assert ended.status == 124 and "0.3 s" in ended.message
    pid, number = kill.call_args.args
    assert number == signal.SIGKILL
    until(lambda: not status(pid))


def test_running_a_program_does_not_wait_for_its_background_processes() -> None:
    """A fence command may leave a program behind; its own status is the proof."""
    ended = shell("sleep 300 & echo $!", 60)
    assert (ended.status, ended.stderr) == (0, "")
    os.kill(int(ended.stdout), signal.SIGKILL)  # it lives on


def test_program_is_found_in_the_system_path_or_gives_status_127(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nonexistent")
    assert shell("exit 0").status == 0
    assert run(["no-such-program"], 1) == Completed(127, "", "no-such-program: No such file or directory")
    assert run(["/etc/passwd"], 1).status == 127


@pytest.mark.parametrize("path", [":/usr/bin", "/usr/bin:", "/usr/bin::/bin"])
def test_stray_colon_in_the_path_runs_nothing_from_the_current_folder(
        monkeypatch: pytest.MonkeyPatch, tmp_path: Path, path: str) -> None:
    """Root may type kc-restore in the folder of a backup, which is not trusted."""
    (tmp_path / "planted").symlink_to("/bin/true")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", path)
    assert run(["planted"], 10).status == 127


def test_timeout_returns_even_if_the_program_cannot_be_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A dead disk or file server can hold a process in state D."""
    kill, sent = os.kill, []
    monkeypatch.setattr(os, "kill", lambda pid, signal: sent.append((pid, signal)))
    ended = shell("exec sleep 300", timeout=0.3)
    (pid, number), = sent
    kill(pid, 0)  # it lives
    assert ended.status == 124 and number == signal.SIGKILL
    kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)


def test_program_whose_exit_status_is_lost_counts_as_failed() -> None:
    """If the caller ignores SIGCHLD, the kernel discards the status of each child."""
    before = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    try:
        assert shell("exit 0").status == 127
    finally:
        signal.signal(signal.SIGCHLD, before)


def test_program_output_that_is_redirected_to_a_file_is_not_captured(tmp_path: Path) -> None:
    with open(tmp_path / "output", "w") as out:
        assert run(["sh", "-c", "echo yes; echo no >&2; exit 3"], 10, out=out.fileno()) == Completed(3, "", "")
    assert (tmp_path / "output").read_text() == "yes\nno\n"


def test_child_program_does_not_inherit_the_signals_that_python_ignores() -> None:
    ignored = int(shell("grep SigIgn /proc/self/status").stdout.split()[1], 16)
    assert not [each for each in (signal.SIGPIPE, signal.SIGXFSZ) if ignored >> (each - 1) & 1]


def test_shell_command_passed_on_standard_input_gives_its_status_and_output() -> None:
    assert typed("cat; echo 'a b'\necho no >&2; exit 3", 10) == Completed(3, "a b\n", "no\n")
    assert typed("kill -KILL $$", 10).status == 128 + 9
    assert typed("sleep 60 & exit 0", 30).status == 0
    assert typed("if", 10).status == 2


@pytest.mark.parametrize("start_it", [typed, shell])
def test_program_with_endless_output_is_killed_before_it_fills_the_memory(
        start_it: Callable[[str, float], Completed]) -> None:
    ended = start_it("exec yes", 300)
    assert ended.status == 124 and f"{MAX_OUTPUT >> 20} MiB" in ended.message


@pytest.mark.parametrize(("done", "status", "text"), [
    (Completed(1, "", "no such\n  disk\n"), Exit.UNAVAILABLE, "lvs: no such disk"),
    (Completed(5, "", ""), Exit.UNAVAILABLE, "lvs: exit status 5"),
    (Completed(124, "", "too slow"), Exit.AGAIN, "lvs: too slow"),
])
def test_failed_program_raises_an_error_with_its_message_or_its_exit_status(
        done: Completed, status: Exit, text: str) -> None:
    with pytest.raises(Failure) as raised:
        done.checked("lvs", on_timeout=Exit.AGAIN)
    assert (raised.value.status, str(raised.value)) == (status, text)


def test_successful_program_gives_its_stdout_despite_a_warning_on_stderr() -> None:
    assert Completed(0, "vg0\n", "a warning").checked("vgs") == "vg0\n"


def test_message_hides_the_secret_that_a_failed_drbdadm_prints() -> None:
    line = "Command 'drbdsetup-84 connect web1 --shared-secret={} --protocol=C' terminated with exit code 10"
    assert Completed(1, "", line.format("sesame")).message == line.format("...")


def test_cause_comes_before_a_long_banner() -> None:
    banner, cause = f"{'@' * 59}\nWARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!\n", "Host key verification failed"
    assert Completed(255, "", f"{banner}{cause}.\n").message.startswith(f"{cause}: @")
    assert Completed(255, "", f"ssh: {cause}.\n").message == f"ssh: {cause}."

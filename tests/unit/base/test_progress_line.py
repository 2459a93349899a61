"""The progress line of a toy command, on a real pseudo-terminal."""

import sys
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

import kisscluster
from kisscluster.base.progress_line import INTERVAL, Step
from tests.cli.terminal import Terminal, on_terminal

GIB = 1 << 30
TOY = """
import os, signal, sys, termios, threading, time, types
from kisscluster.base import progress_line
from kisscluster.base.cli import Command
from kisscluster.base.confirmation import await_yes
asleep, wake = threading.Semaphore(0), threading.Semaphore(0)
progress_line.time = types.SimpleNamespace(monotonic=lambda: 1.0, sleep=lambda _: (asleep.release(), wake.acquire()))

def tick():
    if threading.active_count() > 1:
        asleep.acquire(), wake.release(), asleep.acquire(), asleep.release()

def work(call):
    call.progress("working")
    exec(os.environ["WORK"])
    return 0
os._exit(Command("toy", "", work)())
"""


def toy(work: str, shell: str = 'exec "$@"', columns: int = 80) -> AbstractContextManager[Terminal]:
    """In `work`, tick() gives the drawing thread exactly one turn."""
    environment = {"PYTHONPATH": str(Path(kisscluster.__file__).parents[1]), "WORK": work, "PATH": "/usr/bin:/bin"}
    return on_terminal(["sh", "-c", shell, "sh", sys.executable, "-S", "-c", TOY], environment, columns)


def test_line_is_due_well_within_five_seconds() -> None:
    """The tests on terminals measure no time, because the machine may be busy."""
    assert INTERVAL <= 2


def test_time_left_follows_from_the_speed_of_the_current_step() -> None:
    step = Step().after("copying", GIB, 10 * GIB, 100)
    assert step.sentence(105) == "copying: 10 % of 10.0 GiB"
    step = step.after("copying", 2 * GIB, 10 * GIB, 101)
    assert step.sentence(101) == "copying: 20 % of 10.0 GiB"
    step = step.after("copying", 3 * GIB, 10 * GIB, 160)
    assert step.sentence(168) == "copying: 30 % of 10.0 GiB, about 4 min left"
    assert step.after("copying", 11 * GIB, 10 * GIB, 160).sentence(200) == "copying: 100 % of 10.0 GiB"
    assert step.after("writing", 3 * GIB, 10 * GIB, 160).sentence(165) == "writing: 30 % of 10.0 GiB"
    assert step.after("writing", GIB, 0, 160).sentence(200) == "writing: 1.0 GiB"


def test_stalled_copy_shows_for_how_long_instead_of_the_time_left() -> None:
    step = Step()
    for done, now in ((0, 100), (5, 110), (5, 160)):
        step = step.after("copying", done * GIB, 10 * GIB, now)
    assert step.sentence(161) == "copying: 50 % of 10.0 GiB, no progress for 51 s"
    assert step.after("copying", 6 * GIB, 10 * GIB, 162).sentence(163).endswith(", about 42 s left")


def test_work_that_pauses_regularly_keeps_its_estimate() -> None:
    step = Step().after("comparing", 0, 10 * GIB, 100).after("comparing", GIB, 10 * GIB, 400)
    assert step.sentence(699).endswith(" left") and "no progress" in step.sentence(1300)


def test_wait_with_a_limit_counts_down_from_the_start_of_that_step() -> None:
    step = Step("waiting", since=100, limit=120)
    assert [step.sentence(now) for now in (100, 190, 221)] == [
        "waiting, at most 2 min more", "waiting, at most 30 s more", "waiting"]


def test_output_replaces_the_line_and_nothing_of_it_remains() -> None:
    with toy("tick(); print('a'); tick(); call.error('b'); tick()", columns=0) as terminal:
        assert terminal.wait() == 0 and terminal.screen() == ["a", "toy: b", ""]
        assert terminal.read().count("[0:00] working") == 3


def test_line_fits_a_narrow_terminal_and_has_no_escape_sequence() -> None:
    with toy(r"call.progress('\x1b\n\u5bbd' * 30); tick()", columns=12) as terminal:
        assert terminal.wait() == 0 and terminal.read() == f"\r[0:00] ????\r{' ' * 11}\r"


def test_line_pauses_for_a_question() -> None:
    ask = "sys.stdin = types.SimpleNamespace(readline=lambda: tick() or sys.__stdin__.readline()); await_yes()"
    with toy(f"tick(); {ask}; call.progress('next'); tick()") as terminal:
        terminal.expect("continue: ")
        terminal.type("yes\n")
        assert terminal.wait() == 0 and terminal.screen() == ["Type yes to continue: yes", ""]
        assert terminal.read().count("working") == terminal.read().count("next") == 1


@pytest.mark.parametrize("shell", ['"$@" -q', '"$@" --json', '"$@" 2>&1 | cat', '"$@" | cat', 'stty -echo; "$@"',
                                   'stty tostop; set -m; "$@" & wait $!'])
def test_no_line_for_scripts_pipes_password_prompts_and_background_jobs(shell: str) -> None:
    with toy("tick()", shell) as terminal:
        assert terminal.wait() == 0 and terminal.read() in ("", "{}\r\n")


def test_copy_into_a_pipe_is_shown_only_while_it_advances() -> None:
    with toy("for done in (1, 1, 2, 2): call.progress('copying', done, 4); tick()", '"$@" | cat') as terminal:
        assert terminal.wait() == 0 and terminal.read().count("copying") == terminal.read().count("50 %") == 1


def test_stopped_terminal_does_not_hold_up_the_command() -> None:
    with toy("tick(); termios.tcflow(2, termios.TCOOFF); tick(); call.progress('next'); tick()") as terminal:
        assert terminal.wait() == 0 and "next" not in terminal.read()


def test_closed_terminal_does_not_change_the_exit_status() -> None:
    work = "tick()\nwhile os.isatty(2): time.sleep(0.01)\ntick(); call.log('done')"
    with toy(work, 'trap "" HUP; exec "$@"') as terminal:
        terminal.expect("working")
        terminal.hang_up()
        assert terminal.wait() == 0


def test_thread_takes_no_signal() -> None:
    with toy("signal.pthread_sigmask(signal.SIG_BLOCK, [15]); os.kill(os.getpid(), 15); tick()") as terminal:
        assert terminal.wait() == 0


def test_forked_child_inherits_neither_the_lock_nor_the_terminal() -> None:
    """Python 3.12 and later warn of a fork in __main__, and that output would wait for the held lock."""
    work = """
import warnings; warnings.simplefilter("ignore", DeprecationWarning)
held = threading.Thread(target=call.progress_line.lock.acquire); held.start(); held.join()
path = f"/proc/self/fd/{call.progress_line.terminal}"
os.wait() if os.fork() else print(os.path.exists(path))
os._exit(0)"""
    with toy(work) as terminal:
        assert terminal.wait() == 0 and terminal.screen()[-2] == "False"

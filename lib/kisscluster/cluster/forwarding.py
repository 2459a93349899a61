"""Continue a command on the peer by ssh, as if it had been typed there."""

import math
import os
import shlex
import signal
from collections.abc import Callable

from kisscluster.base import clock, prompt
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, Running
from kisscluster.base.signals import handle_ends
from kisscluster.base.ssh import MARK, NOT_RUN, SSH_FAILED, after_delimiter, in_sh
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import SSH_COMMAND, log_in

LOGIN_TIMEOUT = 8.0  # seconds for all addresses together
INTERRUPTED = 128 + signal.SIGINT
# Stands for 0 on the way back. A login script that replaces its shell, as by `exec tmux`, also exits with 0.
SUCCEEDED = 250
# The peer's shell outlives the command: ssh would report an end by a signal like a broken connection.
ATTACHED = "trap : INT QUIT; {command} || exit; exit {succeeded}"
# ssh passes no signal on. So without a terminal, the end of the input stands for Ctrl-C.
DETACHED = (
    "trap : INT; exec 3<&0; (read -r line <&3; kill -INT 0) >/dev/null 2>&1 & "
    "echo {mark}; code={succeeded}; {command} </dev/null 3<&- || code=$?; kill $! 2>/dev/null; exit $code"
)


def continue_on_peer(call: Call, local: LocalNode, words: list[str], is_console: bool = False) -> int:
    """Return the exit status of the peer's command, which has printed its own result and errors."""
    vm, peer = call.options.vm, local.config.peer.name
    if call.progress_line:
        call.progress_line.close()
    handle_ends(signal.default_int_handler)  # the command's own handler may only take note
    call.log(f"{vm}: continuing on {peer}")
    # Only this login tries several addresses. The command gets one attempt, because it may act before ssh fails.
    address, login = log_in(local, clock.monotonic() + LOGIN_TIMEOUT)
    if login.status:
        why = f"no answer within {LOGIN_TIMEOUT:g} s" if login.status == Exit.TIMEOUT else login.message
        raise Failure(Exit.UNAVAILABLE, f"{vm}: cannot log in to {peer} as root, so type the command there: {why}")
    # The peer's terminal merges the two outputs, so neither may be redirected.
    has_terminal = prompt.has_keyboard() and (is_console or (os.isatty(1) and os.isatty(2)))
    ssh = [*SSH_COMMAND, "-oEscapeChar=none", "-t" if has_terminal else "-T", f"root@{address}"]
    command = shlex.join(words)
    done = _run_attached(ssh, command) if has_terminal or is_console else _run_detached(ssh, command)
    if done.status == SSH_FAILED:
        text = f"the connection to {peer} has ended, and the result is unknown: see kc-status and kc-log {vm}"
        raise Failure(Exit.UNAVAILABLE, f"{vm}: {text}")
    if not done.status:
        raise Failure(Exit.UNAVAILABLE, f"{vm}: {peer}: {NOT_RUN}")
    call.has_peer_reported = True
    print(after_delimiter(done.stdout), end="", flush=True)
    if done.status == INTERRUPTED:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.kill(0 if has_terminal else os.getpid(), signal.SIGINT)  # ssh has kept that key from a calling script
    return Exit.OK if done.status == SUCCEEDED else done.status


def _run_attached(ssh: list[str], command: str) -> Completed:
    """ssh gets our input and output."""
    argv = [*ssh, in_sh(ATTACHED.format(command=command, succeeded=SUCCEEDED))]
    terminal = {"TERM": os.environ.get("TERM", "dumb")}
    with Running(argv, facts=terminal, group=False, source=0, out=1, errors=2) as program:
        return _wait(program, program.end)


def _run_detached(ssh: list[str], command: str) -> Completed:
    """Our input stays unread, because it may feed a script's loop. After Ctrl-C, ssh still waits for the cleanup."""
    argv = [*ssh, in_sh(DETACHED.format(command=command, mark=MARK, succeeded=SUCCEEDED))]
    source, sink = os.pipe()
    with open(source), open(sink, "w") as pipe, Running(argv, source=source, errors=2, session=True) as program:
        return _wait(program, pipe.close)


def _wait(program: Running, interrupt: Callable[[], None]) -> Completed:
    handle_ends(lambda *_: interrupt())
    program.ended(math.inf)
    return program.result()

"""The entry point of every script in bin/."""

import gc
import os
import signal
import sys


def _interrupted(*_: object) -> None:
    """Print one line and end by SIGINT. After an exit status, a shell would continue its loop."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        os.write(2, os.fsencode(f"{os.path.basename(sys.argv[0])}: interrupted\n"))
        sys.stdout.flush()
    finally:
        os.kill(os.getpid(), signal.SIGINT)
        os._exit(128 + signal.SIGINT)  # the first process of a container ignores its own signal


def run(module: str, main: str = "main") -> None:
    # An import may swallow or wrap a KeyboardInterrupt, and leaves nothing to clean up.
    if (on_ctrl_c := signal.getsignal(signal.SIGINT)) != signal.SIG_IGN:
        signal.signal(signal.SIGINT, _interrupted)
    if not module.endswith("kc_heartbeat"):
        gc.disable()  # collecting takes a tenth of a short command's time and frees little
    from kisscluster.base.journal import redirect_stderr

    redirect_stderr()  # first, so that later errors reach the journal
    # For configobj and icmplib. bin/ runs Python with -S, which saves a third of its startup but omits this folder.
    sys.path.append("/usr/lib/python3/dist-packages")
    # Many daemons start their children with SIGCHLD ignored. We would then get no exit status from ours.
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    command = getattr(__import__(f"kisscluster.{module}", fromlist=[main]), main)
    try:
        signal.signal(signal.SIGINT, on_ctrl_c)
        # Interpreter shutdown takes a tenth of a command's time, and a failover waits for five commands.
        os._exit(command())
    except KeyboardInterrupt:
        _interrupted()

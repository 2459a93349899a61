"""Give the tests' commands the default signals, however pytest was started.

A shell's background job ignores SIGINT and SIGQUIT, and nohup ignores SIGHUP. Every child would inherit that.
"""

import os
import signal
from functools import partial

import pytest

DEFAULTS = {signal.SIGINT: signal.default_int_handler}
DEFAULTS |= dict.fromkeys((signal.SIGHUP, signal.SIGQUIT, signal.SIGTERM), signal.SIG_DFL)


@pytest.fixture(autouse=True, scope="session")
def _reset_inherited_signals() -> None:
    """pytest itself still survives them. It does so by a handler, because a new program inherits none."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, DEFAULTS)
    for number, default in DEFAULTS.items():
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)
            os.register_at_fork(after_in_child=partial(signal.signal, number, default))

"""Run something in a copy of this process: a healthy pair is made once and used up many times."""

from __future__ import annotations

import gc
import os
import pickle
import signal
import traceback
from collections.abc import Callable
from typing import Any

from tests.scenario.sim.commands import folder


def apart(function: Callable[[], Any]) -> Any:
    """What the function returns in a copy of this process, whose world is thrown away."""
    folder()  # a copy would leave its own behind
    read, write = os.pipe()
    child = os.fork()
    if child == 0:
        status = 1
        try:
            gc.freeze()  # a collection would copy every page of the parent
            os.close(read)
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # nobody waits for an answer any more
            data = pickle.dumps(function())
            with os.fdopen(write, "wb") as stream:
                stream.write(data)
            status = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(status)
    os.close(write)
    with os.fdopen(read, "rb") as stream:
        data = stream.read()
    _, status = os.waitpid(child, 0)
    if status:
        raise RuntimeError("the copy of this process failed")
    return pickle.loads(data)

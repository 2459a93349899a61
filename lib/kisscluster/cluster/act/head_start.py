"""Starting is most of a command's time. So kc-heartbeat starts the first two of a failover early, and they wait here.

They read their facts only afterwards, so no decision depends on this.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.arguments import is_typed

LONGEST = 1.5  # seconds; an older file was left by a kc-heartbeat that has stalled or ended
QUORUM_LIMIT = 0.5  # seconds, as in kc-quorum.service
POLL = 0.01  # seconds


def _is_early(call: Call) -> bool:
    age = None if call.dry or is_typed(call) else call.run.age(Run.EARLY)
    return age is not None and age < LONGEST


def _wait_while(holds: Callable[[], object], seconds: float) -> None:
    end = clock.monotonic() + seconds
    while holds() and clock.monotonic() < end:
        clock.sleep(POLL)


@contextmanager
def after_waiting(call: Call) -> Iterator[None]:
    """For all of kc-quorum's work. Its usual lock must stay free meanwhile, so that a person can set a flag."""
    with ExitStack() as stack:
        if _is_early(call):
            with suppress(OSError, Failure):
                stack.enter_context(call.locked(Lock.EARLY, QUORUM_LIMIT))
                _wait_while(lambda: _is_early(call), LONGEST)
        yield


def await_quorum(call: Call) -> None:
    """For kc-failover: let a kc-quorum that waits end first. Without one, this returns at once."""
    if _is_early(call):
        _wait_while(lambda: _is_early(call) and call.run.locked(Lock.EARLY), LONGEST)
        _wait_while(lambda: call.run.locked(Lock.EARLY), QUORUM_LIMIT)

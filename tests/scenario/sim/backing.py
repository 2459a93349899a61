"""The disk below one copy: it answers at once, slowly, or not at all."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from tests.scenario.sim.clock import Clock, Life, Timer


class Backing:
    """It serves its requests one after the other."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.hangs = False
        self.delay = 0.0  # seconds for each request
        self.queue: deque[Callable[[], object]] = deque()
        self.completed = 0
        self.waits_since = 0.0  # while the queue has a request: the time of the last completion, or of its arrival
        self.life: Life | None = None
        self.timer: Timer | None = None

    @property
    def troubled(self) -> bool:
        return self.hangs or self.delay > 0 or bool(self.queue)

    @property
    def waited(self) -> float:
        """Seconds without a completed request."""
        return self.clock.now - self.waits_since if self.queue else 0.0

    def request(self, life: Life | None, done: Callable[[], object]) -> None:
        if not self.troubled:
            done()
            return
        if not self.queue:
            self.waits_since = self.clock.now
        self.life = life
        self.queue.append(done)
        self._serve()

    def _serve(self) -> None:
        if self.queue and not self.hangs and self.timer is None:
            self.timer = self.clock.after(self.delay, self.life, self._complete)

    def _complete(self) -> None:
        self.timer = None
        if self.queue and not self.hangs:
            self.completed, self.waits_since = self.completed + 1, self.clock.now
            self.queue.popleft()()
            self._serve()

    def wake(self) -> None:
        """It answers at once again."""
        self.hangs, self.delay = False, 0.0
        if self.timer:
            self.timer.cancel()
        self.timer = None
        self._serve()

    def power_off(self) -> None:
        """The requests are lost, and the next boot resets the controller."""
        self.queue.clear()
        self.wake()

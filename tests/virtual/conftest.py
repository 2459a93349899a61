"""A healthy virtual pair. It boots anew unless the previous test has left it healthy."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest

from tests.lab import healthy_pair, virtual
from tests.lab.virtual import SEVERAL, VirtualPair

CONFIG = "cat /etc/kisscluster/kisscluster.conf /etc/kisscluster/vm/*"


class SharedPair:
    """The pair that the previous test has left, and its original configuration."""

    def __init__(self) -> None:
        self.pair: VirtualPair | None = None
        self.config: list[str] = []
        self.spoiled = False

    def take(self, emulated: bool = False, volumes: int = SEVERAL, any_config: bool = False) -> VirtualPair:
        """Return a healthy pair with its guests at home. `any_config`: the test writes its own configuration."""
        if self.pair:
            fits = type(self.pair) is healthy_pair.kind(emulated) and self.pair.volumes == volumes
            if self.spoiled or not fits or not self._recovers(self.pair, any_config):
                self.close()
        if not self.pair:
            self.pair = healthy_pair.boot(emulated=emulated, volumes=volumes)
            self.config, self.spoiled = self.pair.both(CONFIG), False
        return self.pair

    def replace(self, boot: Callable[[], VirtualPair]) -> VirtualPair:
        """Return a pair of another kind, which the next test does not inherit."""
        self.close()
        self.pair, self.spoiled = boot(), True
        return self.pair

    def _recovers(self, pair: VirtualPair, any_config: bool) -> bool:
        return healthy_pair.recover(pair) and (any_config or pair.both(CONFIG) == self.config)

    def close(self) -> None:
        """Leave nothing behind."""
        if self.pair:
            self.pair.close()
        self.pair = None


@pytest.fixture(scope="session")
def shared() -> Iterator[SharedPair]:
    owner = SharedPair()
    yield owner
    owner.close()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """After a failed test, show both nodes' state and journal."""
    report: pytest.TestReport = (yield).get_result()
    fixtures = getattr(item, "funcargs", {})
    owner, control = fixtures.get("shared"), fixtures.get("control")
    if report.failed and owner and owner.pair:
        owner.spoiled = True
        report.sections.append(("both nodes", virtual.story(owner.pair)))
    elif report.failed and control:
        report.sections.append(("both nodes", virtual.story(control.pair)))

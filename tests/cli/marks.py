"""Marks that skip a test on a machine that cannot run it."""

import pytest

from tests.cli.node import may_be_realtime

needs_root = pytest.mark.needs("root")
needs_realtime = pytest.mark.skipif(not may_be_realtime(), reason="needs real-time priority")

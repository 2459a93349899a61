"""Marks that skip a test on a machine that cannot run it."""

import pytest

from tests.cli.node import is_root, may_be_realtime

needs_root = pytest.mark.skipif(not is_root(), reason="needs root")
needs_realtime = pytest.mark.skipif(not may_be_realtime(), reason="needs real-time priority")

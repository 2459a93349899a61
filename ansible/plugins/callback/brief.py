"""Prints nothing about tasks. The role vms prints its lines by itself."""

from __future__ import annotations

DOCUMENTATION = """
name: brief
type: stdout
short_description: Print only errors (internal)
description: Internal to kc-configure, which uses this callback unless it is called with -v.
author: KISScluster maintainers
"""

import sys
from typing import Any

from ansible.plugins.callback import CallbackBase


class CallbackModule(CallbackBase):  # type: ignore[misc]
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "kisscluster.pair.brief"

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        print(f"{result._host.get_name()}: {result._result.get('msg')}", file=sys.stderr, flush=True)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        print(f"{result._host.get_name()} is unreachable: {result._result.get('msg')}", file=sys.stderr, flush=True)

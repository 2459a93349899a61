"""Both sides of a live migration: the answers of their QEMUs, and the state files of the peer."""

import threading
import time
from collections.abc import Callable
from typing import Any

from tests.cli.drbd_states import BOTH_PRIMARY
from tests.cli.fake_qemu import FakeQemu
from tests.cli.node import FakeNode

RUNS_HERE = {"local/running/web1": ""}
RESET_UNITS = ["systemctl stop kc-promote@web1.service", "systemctl --no-block reset-failed kc-vm@web1.service"]


def sender(status: str) -> Callable[[str, FakeQemu], Any]:
    """A QEMU whose migration ends with this status as soon as it has begun."""
    def answer(command: str, fake: FakeQemu) -> Any:
        begun = fake.was_asked("migrate")
        if command == "query-migrate":
            # before that, it reports the migration by which it came here
            return {"status": "cancelled" if fake.was_asked("migrate_cancel") else status if begun else "completed"}
        if command == "query-status":
            return {"status": "postmigrate" if begun and status == "completed" else "running"}
        return {}
    return answer


def allow_demotion(node: FakeNode) -> None:
    """Let `drbdadm secondary` succeed, and change /proc/drbd."""
    node.answer("drbdadm", "secondary", f"sed -i 's/Primary/Secondary/' {node.base}/proc")


def begin_migration(node: FakeNode, peer: str = "16010 ready") -> None:
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({**RUNS_HERE, "local/outgoing/web1": "go", "peer/local/incoming/web1": peer})


def peer_finishes(node: FakeNode, line: str) -> None:
    """Let the peer finish its part, with this disk state, once the sender has reported the outcome."""
    def peer() -> None:
        while (node.run / "local/outgoing/web1").read_text() == "go\n":
            time.sleep(0.05)
        node.drbd("web1", line)
        node.facts({"peer/local/incoming/web1": None})
    threading.Thread(target=peer, daemon=True).start()


def receiver(command: str, fake: FakeQemu) -> Any:
    node = fake.node
    gone = (node.run / "peer/local/outgoing/web1").read_text() == "gone\n"
    return {"status": "paused" if gone else "inmigrate"} if command == "query-status" else {}


def report(node: FakeNode) -> list[str]:
    return (node.run / "local/incoming/web1").read_text().split()[1:]

"""The priority of QEMU's I/O threads during a migration."""

import os
import threading
from typing import Any

from kisscluster.hypervisor.qmp import Qmp
from tests.cli.drbd_states import PRIMARY
from tests.cli.fake_qemu import FakeQemu, fake_qemu
from tests.cli.marks import needs_realtime
from tests.cli.migration import begin_migration, peer_finishes, sender
from tests.cli.node import FakeNode


@needs_realtime
def test_qemus_io_threads_have_real_time_priority_only_during_a_migration(node: FakeNode) -> None:
    """The thread that answers plays an I/O thread. A process outside this QEMU must be left alone."""
    policies = []

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-iothreads":
            return [{"thread-id": number} for number in ("1", fake.process.pid, threading.get_native_id())]
        if command in ("migrate", "query-version"):
            policies.append((os.sched_getscheduler(0), os.sched_getscheduler(fake.process.pid)))
        return sender("failed")(command, fake)

    begin_migration(node)
    peer_finishes(node, PRIMARY)
    usual = os.sched_getscheduler(0)
    with fake_qemu(node, answer), node.beating():
        node.call("kc-migrate", "--direct", "web1")
        with Qmp(str(node.run / "vm/web1/qmp"), 30) as qmp:
            qmp.execute("query-version")
    assert policies == [(os.SCHED_RR | os.SCHED_RESET_ON_FORK, usual), (os.SCHED_OTHER, usual)]

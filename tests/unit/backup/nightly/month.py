"""Weeks of one node's nightly jobs. kc-night and kc-compare are real; the clock, DRBD and the backups are a model."""

import time
from collections import defaultdict

import pytest

from kisscluster.backup.nightly import job_history, jobs, kc_night
from kisscluster.backup.nightly.schedule import Task
from kisscluster.backup.verify import kc_compare
from kisscluster.backup.verify.compare_rules import LogReport, Portion
from kisscluster.base import clock, journal
from kisscluster.base.config import load_vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed
from kisscluster.base.state_names import Past
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import facts_of
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode
from tests.cli.situations import call_and_node

HOUR, DAY = 3600, 86400
GB = 10**9 // 4096 * 8  # sectors
SPEED = 37 * 2**20 / 512  # sectors a second (docs/dev/benchmarks.md, "Comparisons")
TICK = HOUR  # kc-night looks more often, which only costs time here


class Month:
    """`sizes`: each guest's sectors, all compared just now. Twice a day, their backups together take `backup_hours`."""

    def __init__(self, node: FakeNode, patch: pytest.MonkeyPatch, sizes: dict[str, int], backup_hours: float) -> None:
        self.sizes, self.backup_time = sizes, backup_hours * HOUR / len(sizes)
        self.now = self.begin = self.checked = (time.time() // DAY + 2) * DAY
        self.changed: list[int] = []  # sectors of web1
        self.marked: set[int] = set()
        self.compared: dict[str, list[tuple[float, Portion]]] = defaultdict(list)
        self.alarms: dict[str, float] = {}  # when each was first shown
        conf, template = node.etc / "kisscluster.conf", (node.etc / "vm/web1.conf").read_text()
        conf.write_text(f"backup = /srv/backup\nbackup_at = 02:00, 14:00\nprove_every = 0\n{conf.read_text()}")
        (node.etc / "vm/web2.conf").unlink()
        for name, size in sizes.items():
            (node.etc / f"vm/{name}.conf").write_text(template)
            node.drbd(name, PRIMARY)
            node.facts({f"local/running/{name}": "",
                        f"../lib/past/compare/{name}": f"{self.now:.0f} the same",
                        f"../lib/past/compare.once/{name}": f"{self.now:.0f} 0:{size}"})
        for key, value in {**node.environment(), "KC_KMSG": "/dev/null"}.items():
            patch.setenv(key, value)
        self.call, self.local = call_and_node(node)
        vars(self.call.options).update(exchange=False, share=kc_compare.DEFAULT_SHARE, quiet=True, json=False)
        self._replace_system(patch, float((node.run / "alive").read_text()))

    def _replace_system(self, patch: pytest.MonkeyPatch, heartbeat: float) -> None:
        patch.setattr(clock, "boottime", lambda: heartbeat)
        patch.setattr(clock, "wall", lambda: self.now)
        patch.setattr(clock, "monotonic", lambda: self.now)
        patch.setattr(clock, "sleep", self._sleep)
        patch.setattr(kernel, "sizes", lambda name: {0: self.sizes[name] * 512})
        patch.setattr(kernel, "out_of_sync", lambda: {"web1": len(self.marked)})
        patch.setattr(kc_night, "load_node", lambda _: self.local)
        patch.setattr(kc_night, "run_preemptible", lambda _call, _local, task, line: self._run(task, line))
        patch.setattr(kc_compare.Comparison, "portion", lambda one, part, _: self._verify(one.vm.name, part))
        patch.setattr(kc_compare.Comparison, "unset_on_peer", lambda _: Completed(0, "", ""))
        patch.setattr("os.fsync", lambda _: None)
        for owner, name in ((kc_night, "save_pair"), (job_history, "sync"), (journal, "log"),
                            (kc_compare, "fail_by_signals"), (kc_compare.Comparison, "refusal_for_now")):
            patch.setattr(owner, name, lambda *_: "")

    def _run(self, task: Task, line: list[str]) -> Completed:
        self.task = task
        self.call.options.nightly = "--nightly" in line
        if task.kind == "backup":
            self.now += self.backup_time
            job_history.write(self.call, self.local, Past.BACKUP, task.vm, f"/srv/backup/{task.vm}")
            return Completed(0, "", "")
        try:
            return Completed(kc_compare.run(self.call, self.local, load_vm(self.local.config, task.vm)), "", "")
        except Failure as failure:
            return Completed(Exit.AGAIN, "", str(failure))

    def _verify(self, name: str, part: Portion) -> LogReport:
        self._sleep((part.end - part.start) / SPEED)
        self.compared[name].append((self.now, part))
        found = [sector for sector in self.changed if name == "web1" and part.start <= sector < part.end]
        self.marked.update(found)
        return LogReport(True, [Portion(0, sector, sector + 8) for sector in found])

    def _sleep(self, seconds: float) -> None:
        self.now += max(seconds, 0.001)
        if self.now // TICK > self.checked // TICK:
            self._look()
            if why := kc_night.reason_to_stop(self.local, self.task, None):
                raise Failure(Exit.AGAIN, why)

    def _look(self) -> None:
        self.checked, vm = self.now, load_vm(self.local.config, "web1")
        node, facts = facts_of(self.local, vm)
        for found in jobs.find_unproven(self.local, node, vm, facts, len(self.marked)):
            self.alarms.setdefault(found.text, self.now)

    def run(self, days: int) -> None:
        while self.now < self.begin + days * DAY:
            kc_night.work(self.call)
            self._look()
            self.now += TICK

    def visits(self, name: str, sector: int) -> list[float]:
        return [when for when, part in self.compared[name] if part.start <= sector < part.end]

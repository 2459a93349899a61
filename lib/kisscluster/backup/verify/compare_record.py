"""What a running comparison stores after each portion, so that either node can continue it."""

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.comparisons import FINISHED
from kisscluster.backup.verify import compare_rules
from kisscluster.backup.verify.compare_rules import EQUAL, Portion, Progress
from kisscluster.base import clock, journal
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Past
from kisscluster.base.state_types import RecordKind
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode


def note_result(call: Call, local: LocalNode, name: str, blocks: int, done: str) -> None:
    job_history.write(call, local, Past.COMPARE, name, compare_rules.result(blocks))
    journal.log("kc-compare", f"{name}: its copies were {done}: {compare_rules.result(blocks)}", journal.NOTICE)


class CompareRecord:
    """`new` and `old` are this run's work: what was never compared, and the rest from where the last run stopped."""

    def __init__(self, call: Call, local: LocalNode, name: str, disks: list[Portion]) -> None:
        self.call, self.local, self.name = call, local, name
        self.copied = 0  # blocks
        self.result = job_history.read(local, Past.COMPARE, name)
        # a result without this record covers nothing: disks may have been added since
        once = job_history.read(local, Past.COMPARE_ONCE, name)
        self.compared = compare_rules.parse_compared(once.text) if once else {}
        self.earlier = self._to_continue()
        self.postponed: list[Portion] = []  # new space, for when no difference is left
        self.progress = self.earlier or Progress(int(clock.wall()))
        new, old = compare_rules.new_and_old(sorted(disks), self.compared)
        if self.result and self.result.text != EQUAL and kernel.out_of_sync().get(name):
            # Copying new space would also overwrite that difference. Without a record it may be anywhere.
            new, old, self.postponed = ([], old, new) if old else ([], new, [])
        else:  # any resync has repaired what was found
            self.progress = self.progress._replace(differing=0)
        self.new, self.old = new, self.progress.rest(old)

    def _to_continue(self) -> Progress | None:
        """A typed command answers for the copies as they are now, so it begins anew."""
        place = job_history.read(self.local, Past.COMPARE_PLACE, self.name)
        if not place or not self.call.options.nightly:
            return None
        if self.result and self.result.text != EQUAL and self.result.when > place.when:
            return None  # the place does not count that difference
        return Progress.parse(place.text)

    def add_new(self, part: Portion, copied: int) -> None:
        self.copied += copied
        self.compared[part.volume] = part.end
        self._write(Past.COMPARE_ONCE, " ".join(f"{volume}:{end}" for volume, end in sorted(self.compared.items())))
        if not self.old or part < self.old[0]:  # the place never skips what is still to be compared
            self.progress = self.progress.after(part)
        self._write(Past.COMPARE_PLACE, str(self.progress))

    def add_old(self, part: Portion, differing: int) -> None:
        """The alarm comes before the place, so that a kill between the two loses no difference."""
        result = job_history.read(self.local, Past.COMPARE, self.name)
        was_repaired = result and result != self.result and result.text == EQUAL
        total = differing + (0 if was_repaired else self.progress.differing)
        if differing:
            # or the result could pass for that of a whole comparison
            self._write(Past.COMPARE_PLACE, str(self.progress))
            note_result(self.call, self.local, self.name, total, "compared in part")
            self.result = job_history.read(self.local, Past.COMPARE, self.name)
        self.progress = self.progress.after(part)._replace(differing=total)
        self._write(Past.COMPARE_PLACE, str(self.progress))

    def finish(self) -> int:
        """Return the number of differing blocks."""
        self._write(Past.COMPARE_WHOLE, str(self.progress.begun))
        self._write(Past.COMPARE_PLACE, FINISHED)
        copied = f", and {self.copied} blocks of new disks copied" if self.copied else ""
        note_result(self.call, self.local, self.name, self.progress.differing, f"compared{copied}")
        return self.progress.differing

    def _write(self, kind: RecordKind, text: str) -> None:
        job_history.write_here(self.call, self.local, kind / self.name, text)

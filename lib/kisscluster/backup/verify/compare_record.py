"""What a running comparison stores after each portion, so that either node can continue it."""

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.comparisons import FINISHED
from kisscluster.backup.verify import compare_rules
from kisscluster.backup.verify.compare_result import EQUAL, Result
from kisscluster.backup.verify.compare_rules import Portion, Progress
from kisscluster.base import clock, journal
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Past
from kisscluster.base.state_types import RecordKind
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode


def note_result(call: Call, local: LocalNode, name: str, result: Result, done: str) -> None:
    job_history.write(call, local, Past.COMPARE, name, result.stored)
    journal.log("kc-compare", f"{name}: its copies were {done}: {result}", journal.NOTICE)


class CompareRecord:
    """This run's work is `old`, from where the last run stopped, and then `new`, which was never seen equal.

    A difference in old space is damage. One in new space counts as `leftovers`: each node may have other old data
    where the guest has not written. That space stays new until it is repaired.
    """

    def __init__(self, call: Call, local: LocalNode, name: str, disks: list[Portion]) -> None:
        self.call, self.local, self.name = call, local, name
        self.result = job_history.read(local, Past.COMPARE, name)
        # a result without this record covers nothing: disks may have been added since
        once = job_history.read(local, Past.COMPARE_ONCE, name)
        self.compared = compare_rules.parse_compared(once.text) if once else {}
        self.earlier = self._to_continue()
        self.leftovers = 0  # blocks
        self.progress = self.earlier or Progress(int(clock.wall()))
        new, old = compare_rules.new_and_old(sorted(disks), self.compared)
        last = Result.parse(self.result.text) if self.result else EQUAL
        if last != EQUAL and not last.leftovers and kernel.out_of_sync().get(name):
            if not old:  # without a record, that difference may be anywhere
                new, old = [], new
        else:  # any resync has repaired what was found
            self.progress = self.progress._replace(differing=0)
        self.new, self.old = new, self.progress.rest(old)

    def _to_continue(self) -> Progress | None:
        """A typed command answers for the copies as they are now, so it begins anew."""
        place = job_history.read(self.local, Past.COMPARE_PLACE, self.name)
        if not place or not self.call.options.nightly:
            return None
        if self.result and Result.parse(self.result.text) != EQUAL and self.result.when > place.when:
            return None  # the place does not count that difference
        return Progress.parse(place.text)

    @property
    def has_damage(self) -> bool:
        """New space waits for its repair, because its leftovers would count as damage too."""
        return bool(self.progress.differing)

    @property
    def differing(self) -> int:
        return self.progress.differing or self.leftovers

    @property
    def found(self) -> Result:
        return Result.of(self.differing, leftovers=not self.has_damage)

    def add(self, part: Portion, differing: int, is_new: bool) -> None:
        """The alarm comes before the place, so that a kill between the two loses no difference."""
        result = job_history.read(self.local, Past.COMPARE, self.name)
        if result and result != self.result and Result.parse(result.text) == EQUAL:  # it was repaired meanwhile
            self.result, self.progress = result, self.progress._replace(differing=0)
        if differing:
            # or the result could pass for that of a whole comparison
            self._write(Past.COMPARE_PLACE, str(self.progress))
            if is_new:
                self.leftovers = differing
            else:
                self.progress = self.progress._replace(differing=self.progress.differing + differing)
            note_result(self.call, self.local, self.name, self.found, "compared in part")
            self.result = job_history.read(self.local, Past.COMPARE, self.name)
        elif is_new:
            self.note_equal(part)
        self.progress = self.progress.after(part)
        self._write(Past.COMPARE_PLACE, str(self.progress))

    def note_equal(self, part: Portion) -> None:
        self.compared[part.volume] = part.end
        self._write(Past.COMPARE_ONCE, compare_rules.compared_text(self.compared))

    def finish(self) -> int:
        """Return the number of differing blocks. Space that waits for a repair makes no comparison overdue."""
        self._write(Past.COMPARE_WHOLE, str(self.progress.begun))
        self._write(Past.COMPARE_PLACE, FINISHED)
        note_result(self.call, self.local, self.name, self.found, "compared")
        return self.differing

    def _write(self, kind: RecordKind, text: str) -> None:
        job_history.write_here(self.call, self.local, kind / self.name, text)

"""The records of a guest's comparisons: where one continues, when the next is due, and when it is overdue."""

from kisscluster.backup.nightly import job_history
from kisscluster.backup.nightly.job_failure import reason_of
from kisscluster.backup.nightly.job_history import Record, last_success
from kisscluster.backup.nightly.schedule import UNWANTED, is_expected
from kisscluster.backup.verify.compare_result import EQUAL, Result
from kisscluster.backup.verify.compare_rules import Progress, compared_text, parse_compared
from kisscluster.base import clock
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Past, Var
from kisscluster.base.state_types import RecordName
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import running_where
from kisscluster.cluster.observe.state_files import LocalNode

KINDS = (Past.COMPARE, Past.COMPARE_ONCE, Past.COMPARE_PLACE, Past.COMPARE_WHOLE, Past.COMPARE_SINCE)
FINISHED = "finished"  # a removed record would come back from the peer
DAY = 86400
MONTH = 31 * DAY
INTERVAL = 21 * DAY  # between two beginnings; the rest of the month is for waiting, as 2 TB take up to a week
REST = 7 * DAY  # after an end, so that a huge guest cannot keep the peer's guests waiting for ever


def progress(local: LocalNode, name: str) -> Progress | None:
    found = job_history.read(local, Past.COMPARE_PLACE, name)
    return Progress.parse(found.text) if found else None


def due_at(local: LocalNode, name: str) -> int:
    """When the next comparison should begin."""
    whole = job_history.read(local, Past.COMPARE_WHOLE, name)
    if whole is None:  # up to 0.4 there was only the result
        return last_success(local, Past.COMPARE, name) + INTERVAL
    ended = job_history.moment(whole)
    begun = min(ended, int(whole.text)) if whole.text.isdecimal() else 0
    return max(begun + INTERVAL, ended + REST)


def last_compared(local: LocalNode, name: str) -> int:
    """A record of 0.4 has only the result. That may also come from a repair, or cover only a part."""
    if whole := last_success(local, Past.COMPARE_WHOLE, name):
        return whole
    return 0 if progress(local, name) else last_success(local, Past.COMPARE, name)


def changed_expectation(local: LocalNode, node: NodeFacts, vm: VmFacts) -> dict[RecordName, str]:
    """The record Past.COMPARE_SINCE, if it has to be written.

    The month restarts only once between two comparisons, or a guest that is off every night would never be overdue.
    """
    text = "" if is_expected(vm) and not node.missing else UNWANTED
    old = job_history.read(local, Past.COMPARE_SINCE, vm.name)
    if old and job_history.moment(old):
        has_restarted = old.text != UNWANTED and old.when > last_compared(local, vm.name)
        if old.text == text or has_restarted:
            return {}
    return {Past.COMPARE_SINCE / vm.name: text}


def find_uncompared(local: LocalNode, node: NodeFacts, vm: VmFacts) -> list[Problem]:
    at, since = running_where(node, vm), job_history.read(local, Past.COMPARE_SINCE, vm.name)
    if at == "nowhere" or node.missing or since is None or since.text == UNWANTED:
        return []
    begin = max(since.when, last_compared(local, vm.name))
    if clock.wall() - begin <= MONTH:
        return []
    failed = job_history.read(local, Past.COMPARE_FAILED, vm.name)
    if failed and failed.when > begin:
        why = f"the last try ended: {reason_of(failed)}"
    else:
        why = "the comparison is unfinished" if progress(local, vm.name) else "no comparison was started"
    return [problem("uncompared:overdue", vm.name, PEER if at == "peer" else "", reason=why)]


def note_equal(local: LocalNode, name: str, volume: int, start: int, end: int) -> None:
    """These bytes of a volume need no first comparison. The record has no gaps, so it must reach them."""
    record = job_history.read(local, Past.COMPARE_ONCE, name)
    compared = parse_compared(record.text) if record else {}
    if start // 512 <= compared.get(volume, 0) < end // 512:
        text = compared_text(compared | {volume: end // 512})
        local.state.write(Var.PAST.folder(Past.COMPARE_ONCE) / name, str(Record(int(clock.wall()), text)))


def forget_compared(local: LocalNode, name: str, volumes: list[int]) -> None:
    """An earlier comparison of a volume with the same number does not apply to a new one."""
    if record := job_history.read(local, Past.COMPARE_ONCE, name):
        kept = [part for part in record.text.split() if part.partition(":")[0] not in map(str, volumes)]
        local.state.write(Var.PAST.folder(Past.COMPARE_ONCE) / name, str(record._replace(text=" ".join(kept))))
    if 0 in volumes:  # a new guest, perhaps with a retired one's name
        if (result := job_history.read(local, Past.COMPARE, name)) and Result.parse(result.text).leftovers:
            local.state.write(Var.PAST.folder(Past.COMPARE) / name, str(result._replace(text=EQUAL.stored)))
        for kind, text in ((Past.COMPARE_PLACE, FINISHED), (Past.COMPARE_SINCE, UNWANTED)):
            if job_history.read(local, kind, name):
                local.state.write(Var.PAST.folder(kind) / name, str(Record(int(clock.wall()), text)))

"""For --all: do a command's work for one guest after the other. One failure does not hold up the others."""

from collections.abc import Callable

from kisscluster.base.cli import Call, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.guest_call import GuestCall
from kisscluster.base.signals import Signalled, was_signalled


class Results:
    def __init__(self, call: Call) -> None:
        self.call = call
        self.answers: list[object] = []
        self.failed: dict[str, str] = {}

    def run(self, name: str, work: Callable[[Call], int | None]) -> None:
        """A signal ends the whole command."""
        call = GuestCall(self.call, name, self.answers)
        try:
            if status := work(call):
                self.failed[name] = "\n".join(call.errors) or f"{name}: exit status {status:d}"
        except (Failure, OSError) as failure:
            self.failed[name] = error_text(failure)
        if was_signalled():
            advice = f"ended at {name}: for the rest, type the same command again"
            raise Signalled(Exit.NO, "\n".join([*self.failed.values(), advice]))
        if name in self.failed:
            self.call.log(f"{name} has failed; the reason follows at the end")

    def finish(self, what: str, advice: str) -> int:
        if self.call.options.json:
            self.call.answer(vms=self.answers, failed=self.failed)
        if self.failed:
            lines = [*self.failed.values(), f"{what}: {', '.join(self.failed)}: {advice}"]
            raise Failure(Exit.UNAVAILABLE, "\n".join(lines))
        return Exit.OK

"""For --all: do a command's work for one guest after the other. One failure does not hold up the others."""

import argparse
from collections.abc import Callable

from kisscluster.base.cli import Call, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled, was_signalled


class GuestCall(Call):
    """As if the command had been typed for one guest. With --json, its answer waits for the others."""

    def __init__(self, call: Call, vm: str, answers: list[object]) -> None:
        super().__init__(call.program, argparse.Namespace(**vars(call.options) | {"vm": vm}))
        self.names, self.runner.timeout, self.answers = call.names, call.runner.timeout, answers
        self.warnings, self.progress_line = call.warnings, call.progress_line

    def answer(self, **facts: object) -> None:
        if self.options.json:
            self.answers.append(facts)
        else:
            super().answer(**facts)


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

"""The part of a command for several guests that concerns one of them."""

import argparse

from kisscluster.base.cli import Call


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

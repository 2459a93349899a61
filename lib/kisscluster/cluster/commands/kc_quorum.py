"""kc-quorum: count the votes, and publish the result."""

import argparse

from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock
from kisscluster.cluster.act.decision_report import report_decision
from kisscluster.cluster.act.head_start import after_waiting
from kisscluster.cluster.act.votes import publish_decision
from kisscluster.cluster.act.wakeups import consume_wakeup, expect_runs, note_run
from kisscluster.cluster.arguments import is_typed, load_node, unit_option
from kisscluster.cluster.decide.quorum import Decision, decide, exit_status, what_if


def arguments(parser: argparse.ArgumentParser) -> None:
    what = "only print what would be decided; facts that are not given are those of a healthy pair"
    parser.add_argument("--what-if", metavar="FACT=VALUE,...", help=what)
    unit_option(parser, "--weigh")


def decide_what_if(text: str) -> Decision:
    given: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        name, equals, value = part.partition("=")
        if not equals:
            raise Failure(Exit.USAGE, f"--what-if: {part!r}: expected FACT=VALUE")
        given[name.strip()] = value.strip()
    try:
        return decide(what_if(given))
    except ValueError as error:
        raise Failure(Exit.USAGE, f"--what-if: {error}") from None


def work(call: Call) -> int:
    if call.options.what_if is not None:
        decision = decide_what_if(call.options.what_if)
        call.dry = False
        report_decision(call, decision)
        call.answer(decision=decision.kind, reason=decision.reason)
        return exit_status(decision)
    if call.options.weigh:  # released; kc-weigh.service runs kc-housekeeping
        from kisscluster.cluster.migration.weighing import take_samples

        return take_samples(call, load_node(call))
    with after_waiting(call), call.locked(Lock.QUORUM):
        is_asked = consume_wakeup(call, "quorum") or is_typed(call)
        expect_runs(call)
        decision = publish_decision(call, load_node(call))
        note_run(call, "kc-quorum")
    if is_asked and not call.dry:  # not during a failover, which only the file `failover` announces
        call.wake("housekeeping")
    call.answer(decision=decision.kind, reason=call.named(decision.reason))
    return exit_status(decision)


main = Command("kc-quorum", "Count the votes and record the decision.", work, arguments, timeout=10)
